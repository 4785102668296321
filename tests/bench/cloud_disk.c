// Serves an image through FUSE, for a loop device, and answers as late as a cloud disk does. A cgroup of version 1
// would limit neither the journal nor the kernel's writeback.
//
//     cloud_disk FUSE_FD IMAGE
//
// Writes stay in memory, so the image never changes. Requests are answered in order, and a flush is free.
// The input is a series of struct limits. The program ends with it.
#define _GNU_SOURCE
#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <math.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

// The loop device has far fewer requests under way than the ring holds.
enum { MAX_BYTES = 256 << 10, RING = 4096 };
// A burst may make up for this many seconds in which the disk was idle.
static const double CREDIT = 0.1;

// The rates are per second. The times are in seconds, and the last is one of CLOCK_MONOTONIC.
static struct limits { double requests, bytes, latency, stalled_until; } limits = {INFINITY, INFINITY};
static struct request { double due; uint64_t id, offset; uint32_t size, opcode; } ring[RING];
static unsigned head, tail;
static int fuse;
static char *image;
static off_t image_size;

static double now(void) {
	struct timespec t;
	clock_gettime(CLOCK_MONOTONIC, &t);
	return t.tv_sec + t.tv_nsec / 1e9;
}

static void reply(uint64_t id, int error, void *data, size_t size) {
	struct fuse_out_header h = {sizeof h + size, -error, id};
	if (writev(fuse, (struct iovec[]){{&h, sizeof h}, {data, size}}, 2) < 0 && errno != ENOENT) err(1, "reply");
}
#define REPLY(id, type, ...) reply(id, 0, &(struct type){__VA_ARGS__}, sizeof(struct type))

// load maps the image and reads its data, so that no request waits for the real disk.
static void load(const char *path) {
	int fd = open(path, O_RDONLY);
	image_size = lseek(fd, 0, SEEK_END);
	image = mmap(0, image_size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_NORESERVE, fd, 0);
	if (image == MAP_FAILED) err(1, "%s", path);
	if (mlock2(image, image_size, MLOCK_ONFAULT) != 0) warn("%s may leave the memory", path);
	for (off_t from, to = 0; (from = lseek(fd, to, SEEK_DATA)) >= 0;) {
		to = lseek(fd, from, SEEK_HOLE);
		madvise(image + from, to - from, MADV_POPULATE_READ);
	}
	madvise(image, image_size, MADV_RANDOM);
}

static void accept_request(struct fuse_in_header *h) {
	static double by_count, by_bytes; // Each limit is used up until then.
	struct fuse_write_in *w = (void *)(h + 1); // A read has the same first fields.
	switch (h->opcode) {
	case FUSE_INIT:
		REPLY(h->unique, fuse_init_out, 7, 31, .max_background = 256, .congestion_threshold = 256,
			.flags = FUSE_ASYNC_READ | FUSE_ASYNC_DIO | FUSE_BIG_WRITES | FUSE_MAX_PAGES,
			.max_write = MAX_BYTES, .max_pages = MAX_BYTES / getpagesize());
		break;
	case FUSE_GETATTR: case FUSE_SETATTR:
		REPLY(h->unique, fuse_attr_out, 1e6, .attr = {1, image_size, .mode = S_IFREG | 0600, .nlink = 1});
		break;
	case FUSE_OPEN:
		REPLY(h->unique, fuse_open_out, 0);
		break;
	case FUSE_WRITE: case FUSE_READ:
		if (h->opcode == FUSE_WRITE) memcpy(image + w->offset, w + 1, w->size);
		by_count = fmax(by_count, now() - CREDIT) + 1 / limits.requests;
		by_bytes = fmax(by_bytes, now() - CREDIT) + w->size / limits.bytes;
		double due = fmax(now() + limits.latency, fmax(by_count, by_bytes));
		ring[tail++ % RING] = (struct request){due, h->unique, w->offset, w->size, h->opcode};
		break;
	case FUSE_FORGET: case FUSE_BATCH_FORGET: case FUSE_INTERRUPT:
		break;
	default:
		reply(h->unique, ENOSYS, 0, 0);
	}
}

// answer_due answers the requests whose time has come, and returns the seconds until the next.
static double answer_due(void) {
	for (; head != tail; head++) {
		struct request *r = &ring[head % RING];
		double wait = fmax(r->due, limits.stalled_until) - now();
		if (wait > 0) return wait;
		if (r->opcode == FUSE_READ) reply(r->id, 0, image + r->offset, r->size);
		else REPLY(r->id, fuse_write_out, r->size);
	}
	return INFINITY;
}

int main(int argc, char **argv) {
	static union { struct fuse_in_header header; char bytes[MAX_BYTES + 8192]; } in;
	if (argc != 3) errx(2, "usage: cloud_disk FUSE_FD IMAGE");
	fcntl(fuse = atoi(argv[1]), F_SETFL, O_NONBLOCK);
	load(argv[2]);
	for (;;) {
		struct pollfd p[] = {{STDIN_FILENO, POLLIN}, {fuse, POLLIN}};
		ppoll(p, 2, &(struct timespec){0, fmin(answer_due(), 0.5) * 1e9}, 0);
		if (p[0].revents && read(STDIN_FILENO, &limits, sizeof limits) != sizeof limits) return 0;
		if (p[1].revents & POLLERR) return 0;
		while (p[1].revents && read(fuse, &in, sizeof in) > 0) accept_request(&in.header);
	}
}
