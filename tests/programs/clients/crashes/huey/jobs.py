import os
import sys

from huey import RedisHuey
from redis import Redis

redis, huey = (
    Redis.from_url(os.environ["REDIS_URL"]),
    RedisHuey("q", url=os.environ["REDIS_URL"], blocking=False),
)


@huey.task(retries=3)
def pay(n):
    redis.pipeline().sadd("app:done", n).incr("app:runs").execute()


if sys.argv[1] == "enqueue":
    for n in 1, 2, 3:
        pay(n)
else:  # the loop of huey's Worker, with an end
    while task := huey.dequeue():
        huey.execute(task)
