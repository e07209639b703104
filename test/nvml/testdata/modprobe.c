/*
 * A stand-in for nvidia-modprobe. It's static, because it runs with the driver's folder as its root. The file /modprobe says what it
 * does: works, hangs, garbage (it prints some and fails) or lies (it succeeds without doing anything). Like the real one, it takes
 * numbers from /proc, replaces files with wrong numbers, and fails silently.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

static int make(const char *path, const char *driver, int minor, mode_t mode)
{
	char name[64];
	int major = -1, n;
	struct stat s;
	FILE *f = fopen("/proc/devices", "r");

	while (f && fscanf(f, "%d %63s", &n, name) == 2)
		if (strcmp(name, driver) == 0)
			major = n;
	if (stat(path, &s) == 0 && S_ISCHR(s.st_mode) && s.st_rdev == makedev(major, minor))
		return 0;
	remove(path);
	return major < 0 || mknod(path, S_IFCHR | mode, makedev(major, minor)) != 0;
}

int main(int argc, char **argv)
{
	char mode[16] = "", path[64];
	const char *capability = NULL;
	int uvm = 0, minor = -1;
	FILE *f = fopen("/modprobe", "r");

	if (!f || fscanf(f, "%15s", mode) != 1)
		return 1;
	while (strcmp(mode, "hangs") == 0)
		pause();
	for (int i = 0; strcmp(mode, "garbage") == 0 && i < 1 << 20; i++)
		putchar(i * 7);
	if (strcmp(mode, "works") != 0)
		return strcmp(mode, "lies") != 0;

	for (int c; (c = getopt(argc, argv, "uc:f:")) != -1;)
		if (c == 'u')
			uvm = 1;
		else if (c == 'c')
			minor = atoi(optarg);
		else if (c == 'f')
			capability = optarg;
		else
			return 1;
	umask(0);
	if (capability) {
		if (!(f = fopen(capability, "r")) || fscanf(f, "DeviceFileMinor: %d", &minor) != 1)
			return 1;
		mkdir("/dev/nvidia-caps", 0755);
		snprintf(path, sizeof path, "/dev/nvidia-caps/nvidia-cap%d", minor);
		return make(path, "nvidia-caps", minor, 0444);
	}
	if (minor < 0)
		return 0;
	if (uvm)
		return make("/dev/nvidia-uvm", "nvidia-uvm", 254 - minor, 0666) || make("/dev/nvidia-uvm-tools", "nvidia-uvm", 253 - minor, 0666);
	snprintf(path, sizeof path, minor == 255 ? "/dev/nvidiactl" : "/dev/nvidia%d", minor);
	return make(path, "nvidia", minor, 0666);
}
