// When preloaded on Linux, makes a bound socket ignore connections until it listens, as the kernel of macOS does.
#define _GNU_SOURCE
#include <linux/filter.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

int bind(int fd, const struct sockaddr *address, socklen_t length) {
    int result = syscall(SYS_bind, fd, address, length);
    if (result == 0 && address->sa_family == AF_INET) {
        struct sock_filter drop_all = BPF_STMT(BPF_RET | BPF_K, 0);
        struct sock_fprog filter = {1, &drop_all};
        setsockopt(fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof filter);
        syscall(SYS_listen, fd, 1);
    }
    return result;
}

int listen(int fd, int backlog) {
    int unused = 0;
    setsockopt(fd, SOL_SOCKET, SO_DETACH_FILTER, &unused, sizeof unused);
    return syscall(SYS_listen, fd, backlog);
}
