// Preloaded library that slows all clocks of a process, and lengthens its waits alike.
//
// Clocks run KUBEDRILL_SLOWED_CLOCK times slower, and the date was right at SLOW_CLOCK_START (seconds since 1970).
// All processes with the same values agree on the time. With libfaketime, Python's threading.Event.wait hangs.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/select.h>
#include <sys/time.h>
#include <time.h>

#define SECOND 1000000000LL
// The function of this name in the C library.
#define REAL(name) ({ static __typeof__(name) *found; found ?: (found = dlsym(RTLD_NEXT, #name)); })

typedef struct timespec moment;
typedef __int128 nanoseconds;

static long long factor, start;

// Not only a constructor: other libraries may read the time in theirs.
static void configure(void) {
    if (factor) return;
    start = atoll(getenv("SLOW_CLOCK_START") ?: "0");
    factor = atoll(getenv("KUBEDRILL_SLOWED_CLOCK") ?: "1") ?: 1;
}

// A deadline does not always name its clock. Only the date is beyond 30 years; all other clocks begin near 0.
static long long origin(moment time) { return time.tv_sec > 1000000000 ? start : 0; }

static moment scaled(moment time, long long from, long long times, long long divisor) {
    if (time.tv_sec > INT64_MAX / SECOND) return time;  // "for ever"
    nanoseconds since = ((nanoseconds)time.tv_sec - from) * SECOND + time.tv_nsec;
    nanoseconds all = (nanoseconds)from * SECOND + since * times / divisor;
    return all < 0 ? (moment){0} : (moment){all / SECOND, all % SECOND};
}

static moment real_deadline(const moment *slowed) { return configure(), scaled(*slowed, origin(*slowed), factor, 1); }
static moment real_span(const moment *slowed) { return configure(), scaled(*slowed, 0, factor, 1); }

static int real_milliseconds(int slowed) {
    configure();
    return slowed <= 0 ? slowed : slowed > INT_MAX / factor ? INT_MAX : slowed * factor;
}

// Processor time is slowed, too: by the slowed clock, this machine is that many times faster.
int clock_gettime(clockid_t clock, moment *now) {
    configure();
    int failed = REAL(clock_gettime)(clock, now);
    if (!failed) *now = scaled(*now, origin(*now), 1, factor);
    return failed;
}

int gettimeofday(struct timeval *now, void *zone) {
    moment exact;
    clock_gettime(CLOCK_REALTIME, &exact);
    *now = (struct timeval){exact.tv_sec, exact.tv_nsec / 1000};
    return 0;
}

time_t time(time_t *also) {
    moment now;
    clock_gettime(CLOCK_REALTIME, &now);
    return also ? (*also = now.tv_sec) : now.tv_sec;
}

int clock_nanosleep(clockid_t clock, int flags, const moment *wanted, moment *left) {
    moment real = flags & TIMER_ABSTIME ? real_deadline(wanted) : real_span(wanted);
    int failed = REAL(clock_nanosleep)(clock, flags, &real, left);
    if (failed && left && !(flags & TIMER_ABSTIME)) *left = scaled(*left, 0, 1, factor);
    return failed;
}

int nanosleep(const moment *wanted, moment *left) {
    moment real = real_span(wanted);
    int failed = REAL(nanosleep)(&real, left);
    if (failed && left) *left = scaled(*left, 0, 1, factor);
    return failed;
}

int poll(struct pollfd *files, nfds_t count, int timeout) { return REAL(poll)(files, count, real_milliseconds(timeout)); }

int ppoll(struct pollfd *files, nfds_t count, const moment *timeout, const sigset_t *mask) {
    moment real = timeout ? real_span(timeout) : (moment){0};
    return REAL(ppoll)(files, count, timeout ? &real : NULL, mask);
}

int epoll_wait(int set, struct epoll_event *events, int count, int timeout) {
    return REAL(epoll_wait)(set, events, count, real_milliseconds(timeout));
}

int select(int count, fd_set *read, fd_set *write, fd_set *except, struct timeval *timeout) {
    moment real = timeout ? real_span(&(moment){timeout->tv_sec, timeout->tv_usec * 1000}) : (moment){0};
    return pselect(count, read, write, except, timeout ? &real : NULL, NULL);
}

int sem_timedwait(sem_t *semaphore, const moment *deadline) {
    moment real = real_deadline(deadline);
    return REAL(sem_timedwait)(semaphore, &real);
}

int sem_clockwait(sem_t *semaphore, clockid_t clock, const moment *deadline) {
    moment real = real_deadline(deadline);
    return REAL(sem_clockwait)(semaphore, clock, &real);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const moment *deadline) {
    moment real = real_deadline(deadline);
    // By its name alone, dlsym may find the version of this function for glibc 2.2.
    return pthread_cond_clockwait(condition, mutex, origin(real) ? CLOCK_REALTIME : CLOCK_MONOTONIC, &real);
}
