/* A client of corosync's ordered messages: does what is asked on its input, a line each, and answers
 * with a line.
 *
 *   latency SIZE COUNT     from sending to the own delivery: median and 99th percentile in microseconds
 *   flood SIZE SECONDS     as many as possible: own messages delivered in a second
 *   steady SIZE RATE SECONDS   so many a second
 *   count                  messages that were delivered since the last question
 *
 * The library's functions are declared here, so that its header is not needed.
 */
#include <poll.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

typedef uint64_t cpg_handle_t;
struct cpg_name { uint32_t length; char value[128]; };
struct cpg_address { uint32_t nodeid, pid, reason; };
typedef void deliver_fn(cpg_handle_t, const struct cpg_name *, uint32_t, uint32_t, void *, size_t);
typedef void change_fn(cpg_handle_t, const struct cpg_name *, const struct cpg_address *, size_t,
                       const struct cpg_address *, size_t, const struct cpg_address *, size_t);
struct cpg_callbacks { deliver_fn *deliver; change_fn *change; };
enum { OK = 1, TRY_AGAIN = 6, ALL = 2, AGREED = 2 };
int cpg_initialize(cpg_handle_t *, struct cpg_callbacks *);
int cpg_local_get(cpg_handle_t, unsigned int *);
int cpg_fd_get(cpg_handle_t, int *);
int cpg_join(cpg_handle_t, const struct cpg_name *);
int cpg_dispatch(cpg_handle_t, int);
int cpg_mcast_joined(cpg_handle_t, int, const struct iovec *, unsigned int);

static cpg_handle_t handle;
static unsigned int me;
static uint64_t own, all;
static size_t members;

static void deliver(cpg_handle_t h, const struct cpg_name *group, uint32_t node, uint32_t pid,
                    void *data, size_t size) {
	(void)h, (void)group, (void)pid, (void)data, (void)size;
	all++;
	own += node == me;
}

static void change(cpg_handle_t h, const struct cpg_name *group, const struct cpg_address *now,
                   size_t count, const struct cpg_address *left, size_t lefts,
                   const struct cpg_address *joined, size_t joins) {
	(void)h, (void)group, (void)now, (void)left, (void)lefts, (void)joined, (void)joins;
	members = count;
}

static double now(void) {
	struct timespec time;
	clock_gettime(CLOCK_MONOTONIC, &time);
	return time.tv_sec + time.tv_nsec / 1e9;
}

/* Takes what has come, after waiting for it so long. */
static void take(int fd, int milliseconds) {
	struct pollfd news = {fd, POLLIN, 0};
	if (milliseconds == 0 || poll(&news, 1, milliseconds) > 0)
		cpg_dispatch(handle, ALL);
}

/* 0: the queue is full. */
static int sent(void *data, size_t size) {
	struct iovec part = {data, size};
	int result = cpg_mcast_joined(handle, AGREED, &part, 1);
	if (result != OK && result != TRY_AGAIN) {
		fprintf(stderr, "cpg_mcast_joined: %d\n", result);
		exit(1);
	}
	return result == OK;
}

static int compare(const void *a, const void *b) {
	double x = *(const double *)a, y = *(const double *)b;
	return (x > y) - (x < y);
}

static void latency(int fd, void *data, size_t size, int count) {
	double *times = calloc(count, sizeof *times);
	for (int i = 0; i < count; i++) {
		uint64_t before = own;
		double begun = now();
		while (!sent(data, size))
			take(fd, 1);
		while (own == before)
			take(fd, 1000);
		times[i] = now() - begun;
	}
	qsort(times, count, sizeof *times, compare);
	printf("%.1f %.1f\n", times[count / 2] * 1e6, times[count * 99 / 100] * 1e6);
	free(times);
}

static void flood(int fd, void *data, size_t size, double seconds) {
	uint64_t before = own, count = 0;
	double begun = now(), end = begun + seconds;
	while (now() < end) {
		if (sent(data, size))
			count++, take(fd, 0);
		else
			take(fd, 1);
	}
	printf("%.1f\n", (own - before) / (now() - begun));
	fflush(stdout);
	for (end = now() + 5; own - before < count && now() < end;)
		take(fd, 50);
}

static void steady(int fd, void *data, size_t size, double rate, double seconds) {
	double begun = now();
	for (uint64_t count = 0; now() < begun + seconds;) {
		if (count < (now() - begun) * rate && sent(data, size))
			count++, take(fd, 0);
		else
			take(fd, 1);
	}
	printf("done\n");
}

int main(int argc, char **argv) {
	struct cpg_callbacks callbacks = {deliver, change};
	struct cpg_name group = {5, "bench"};
	size_t wanted = argc > 1 ? atoi(argv[1]) : 1;
	char line[200], *data = calloc(1, 1 << 20);
	int fd = -1;
	/* The daemon may still be starting. */
	while (cpg_initialize(&handle, &callbacks) != OK)
		usleep(20000);
	cpg_local_get(handle, &me);
	cpg_fd_get(handle, &fd);
	while (cpg_join(handle, &group) != OK)
		usleep(20000);
	while (members < wanted)
		take(fd, 100);
	printf("ready\n");
	for (;;) {
		struct pollfd news[] = {{0, POLLIN, 0}, {fd, POLLIN, 0}};
		unsigned long size, count;
		double rate, seconds;
		fflush(stdout);
		poll(news, 2, -1);
		if (news[1].revents)
			cpg_dispatch(handle, ALL);
		if (!news[0].revents)
			continue;
		/* One command at a time is on its way, so nothing else waits in the buffer. */
		if (!fgets(line, sizeof line, stdin))
			return 0;
		if (sscanf(line, "latency %lu %lu", &size, &count) == 2)
			latency(fd, data, size, count);
		else if (sscanf(line, "flood %lu %lf", &size, &seconds) == 2)
			flood(fd, data, size, seconds);
		else if (sscanf(line, "steady %lu %lf %lf", &size, &rate, &seconds) == 3)
			steady(fd, data, size, rate, seconds);
		else
			printf("%llu\n", (unsigned long long)all), all = 0;
	}
}
