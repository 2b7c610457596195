import os

from redis import Redis
from rq import Queue, Retry

redis = Redis.from_url(os.environ["REDIS_URL"])


def pay(n):
    redis.pipeline().sadd("app:done", n).incr("app:runs").execute()


if __name__ == "__main__":
    for n in 1, 2, 3:
        Queue(connection=redis).enqueue("jobs.pay", n, retry=Retry(max=3))
