/* A preloaded library that imitates the restriction that the variable DENY names. */
#define _GNU_SOURCE
#include <errno.h>
#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_denied(const char *name)
{
    const char *denied = getenv("DENY");
    return denied && strcmp(denied, name) == 0;
}

/* Fails a system call in this process and its descendants. */
static void fail(int call, int error)
{
    struct sock_filter code[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, call, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | error),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof code / sizeof *code, code};
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) || prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program))
        abort();
}

__attribute__((constructor)) static void restrict_process(void)
{
    /* Docker's seccomp profile, without and with CAP_SYS_ADMIN. */
    if (is_denied("unshare"))
        fail(SYS_unshare, EPERM);
    if (is_denied("pivot_root"))
        fail(SYS_pivot_root, EPERM);
    /* Docker's AppArmor profile. */
    if (is_denied("mount"))
        fail(SYS_mount, EACCES);
    /* Linux before 5.3. */
    if (is_denied("pidfd_open"))
        fail(SYS_pidfd_open, ENOSYS);
}

/* Ubuntu 24.04 creates a user namespace, but grants no capabilities in it. */
int unshare(int flags)
{
    int result = syscall(SYS_unshare, flags);
    if (result == 0 && (flags & CLONE_NEWUSER) && is_denied("capabilities")) {
        struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
        struct __user_cap_data_struct none[2] = {0};
        syscall(SYS_capset, &header, none);
    }
    return result;
}
