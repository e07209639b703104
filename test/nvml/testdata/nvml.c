/*
 * A stand-in for NVIDIA's libnvidia-ml.so.1, for tests on machines without a GPU. It reads the file ROOT/gpus at each call, which has
 * these lines:
 *
 *     gpu UUID MINOR CONDITION UTILIZATION MEGABYTES COMPUTING-PID DRAWING-PID
 *     model MEGABYTES NAME
 *     place NUMA-NODE PCIE-SWITCH MINOR-AT-THE-END-OF-EACH-NVLINK...
 *     mig UUID GPU-INSTANCE COMPUTE-INSTANCE
 *
 * The other lines belong to the GPU above them. The node is -1 if it's unknown, and the minor of an inactive link is negative.
 * CONDITION is ok, lost, hung, reset for one that has to be reset, reboot for one that
 * wants the system restarted, shared for one without memory of its own, or xidN for one that reports the error N to an old driver.
 * The header comes with go-nvml.
 */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "nvml.h"

#define EXPORT __attribute__((visibility("default")))
#define MOST 64

struct nvmlDevice_st {
	char uuid[96], condition[16], name[64];
	unsigned minor, utilization, used, memory, gi, ci, computing, drawing, links;
	int node, pcie, link[NVML_NVLINK_MAX_LINKS];
	struct nvmlDevice_st *parent; /* of a MIG device */
	int reported;
};

/* Devices are never removed, because callers keep pointers to them. */
static struct nvmlDevice_st all[MOST];
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static __thread struct nvmlDevice_st *order[MOST]; /* those in the file */

static struct nvmlDevice_st *named(const char *uuid)
{
	for (int i = 0; i < MOST; i++) {
		if (all[i].uuid[0] == 0)
			snprintf(all[i].uuid, sizeof all[i].uuid, "%s", uuid);
		if (strcmp(all[i].uuid, uuid) == 0)
			return &all[i];
	}
	return NULL;
}

/* describe reads a line that has a GPU's model or place. Other threads read the GPU meanwhile, so it stores only final values. */
static void describe(struct nvmlDevice_st *gpu, const char *line)
{
	char name[sizeof gpu->name];
	unsigned links = 0;
	int used;

	if (sscanf(line, "model %u %63[^\n]", &gpu->memory, name) == 2)
		strcpy(gpu->name, name);
	if (sscanf(line, "place %d %d%n", &gpu->node, &gpu->pcie, &used) != 2)
		return;
	while (line += used, links < NVML_NVLINK_MAX_LINKS && sscanf(line, "%d%n", &gpu->link[links], &used) == 1)
		links++;
	gpu->links = links;
}

/* look reads the file and returns the number of devices. */
static int look(void)
{
	char line[256], uuid[96], condition[16];
	unsigned a, b, c, p, q;
	struct nvmlDevice_st *gpu = NULL;
	int n = 0;
	FILE *f = fopen(ROOT "/gpus", "r");

	pthread_mutex_lock(&lock);
	while (f && n < MOST && fgets(line, sizeof line, f)) {
		struct nvmlDevice_st *d;
		if (sscanf(line, "gpu %95s %u %15s %u %u %u %u", uuid, &a, condition, &b, &c, &p, &q) == 7) {
			d = gpu = named(uuid);
			d->minor = a, d->utilization = b, d->used = c, d->computing = p, d->drawing = q;
			strcpy(d->condition, condition);
		} else if (gpu && sscanf(line, "mig %95s %u %u", uuid, &a, &b) == 3) {
			d = named(uuid);
			d->parent = gpu, d->gi = a, d->ci = b;
		} else {
			if (gpu)
				describe(gpu, line);
			continue;
		}
		order[n++] = d;
	}
	pthread_mutex_unlock(&lock);
	if (f)
		fclose(f);
	return n;
}

/* check is the first step of every call about a device. */
static nvmlReturn_t check(nvmlDevice_t d)
{
	int n = look();
	struct nvmlDevice_st *gpu = d.handle->parent ? d.handle->parent : d.handle;
	while (strcmp(gpu->condition, "hung") == 0) {
		usleep(50000);
		n = look();
	}
	for (int i = 0; i < n && strcmp(gpu->condition, "lost") != 0; i++)
		if (order[i] == d.handle)
			return NVML_SUCCESS;
	return NVML_ERROR_GPU_IS_LOST;
}

#define CHECK(d)                                  \
	do {                                      \
		nvmlReturn_t r = check(d);        \
		if (r != NVML_SUCCESS)            \
			return r;                 \
	} while (0)

EXPORT nvmlReturn_t nvmlSystemGetDriverVersion(char *version, unsigned int length)
{
	char loaded[32] = "";
	FILE *f = fopen(ROOT "/proc/driver/nvidia/version", "r");
	int found = f && fscanf(f, "NVRM version: NVIDIA UNIX %*s Kernel Module %31s", loaded) == 1;

	if (f)
		fclose(f);
	snprintf(version, length, "%s", loaded);
	return found ? NVML_SUCCESS : NVML_ERROR_DRIVER_NOT_LOADED;
}

EXPORT nvmlReturn_t nvmlSystemGetCudaDriverVersion(int *version)
{
	*version = 12040;
	return NVML_SUCCESS;
}

/* A program can only start to use a kernel module whose libraries are installed. */
EXPORT nvmlReturn_t nvmlInit_v2(void)
{
	static int started;
	char loaded[32], library[4096];
	nvmlReturn_t r = nvmlSystemGetDriverVersion(loaded, sizeof loaded);

	snprintf(library, sizeof library, ROOT "/usr/lib64/libnvidia-ml.so.%s", loaded);
	if (r == NVML_SUCCESS && !started && access(library, F_OK) != 0)
		return NVML_ERROR_LIB_RM_VERSION_MISMATCH;
	started |= r == NVML_SUCCESS;
	return r;
}

EXPORT nvmlReturn_t nvmlShutdown(void) { return NVML_SUCCESS; }
EXPORT const char *nvmlErrorString(nvmlReturn_t r)
{
	if (r == NVML_ERROR_NOT_SUPPORTED)
		return "Not Supported";
	return r == NVML_ERROR_GPU_IS_LOST ? "GPU is lost" : r == NVML_ERROR_NOT_FOUND ? "Not Found" : "an error of the stand-in";
}

EXPORT nvmlReturn_t nvmlDeviceGetCount_v2(unsigned int *count)
{
	*count = 0;
	for (int i = 0, n = look(); i < n; i++)
		*count += order[i]->parent == NULL;
	return NVML_SUCCESS;
}

EXPORT nvmlReturn_t nvmlDeviceGetHandleByIndex_v2(unsigned int index, nvmlDevice_t *device)
{
	for (int i = 0, n = look(); i < n; i++)
		if (order[i]->parent == NULL && index-- == 0) {
			device->handle = order[i];
			return check(*device);
		}
	return NVML_ERROR_INVALID_ARGUMENT;
}

EXPORT nvmlReturn_t nvmlDeviceGetHandleByUUID(const char *uuid, nvmlDevice_t *device)
{
	for (int i = 0, n = look(); i < n; i++)
		if (strcmp(order[i]->uuid, uuid) == 0) {
			device->handle = order[i];
			return check(*device);
		}
	return NVML_ERROR_NOT_FOUND;
}

EXPORT nvmlReturn_t nvmlDeviceGetUUID(nvmlDevice_t d, char *uuid, unsigned int length)
{
	snprintf(uuid, length, "%s", d.handle->uuid);
	return NVML_SUCCESS;
}

EXPORT nvmlReturn_t nvmlDeviceGetName(nvmlDevice_t d, char *name, unsigned int length)
{
	struct nvmlDevice_st *gpu = d.handle->parent ? d.handle->parent : d.handle;
	int n;

	CHECK(d);
	n = snprintf(name, length, "%s%s", gpu->name, d.handle->parent ? " MIG 1g.10gb" : "");
	return (unsigned)n < length ? NVML_SUCCESS : NVML_ERROR_INSUFFICIENT_SIZE;
}

EXPORT nvmlReturn_t nvmlDeviceGetMinorNumber(nvmlDevice_t d, unsigned int *minor)
{
	*minor = d.handle->minor;
	return NVML_SUCCESS;
}

EXPORT nvmlReturn_t nvmlDeviceGetIndex(nvmlDevice_t d, unsigned int *index)
{
	*index = 0;
	for (int i = 0, n = look(); i < n && order[i] != d.handle; i++)
		*index = order[i]->parent == d.handle->parent ? *index + 1 : 0;
	return NVML_SUCCESS;
}

static nvmlReturn_t address(unsigned minor, nvmlPciInfo_t *pci)
{
	memset(pci, 0, sizeof *pci);
	pci->domain = 0xffff; /* no real device */
	pci->bus = minor;
	snprintf(pci->busId, sizeof pci->busId, "0000FFFF:%02X:00.0", minor);
	return NVML_SUCCESS;
}

EXPORT nvmlReturn_t nvmlDeviceGetPciInfo_v3(nvmlDevice_t d, nvmlPciInfo_t *pci) { return address(d.handle->minor, pci); }

#ifndef NO_TOPOLOGY
EXPORT nvmlReturn_t nvmlDeviceGetTopologyCommonAncestor(nvmlDevice_t a, nvmlDevice_t b, nvmlGpuTopologyLevel_t *level)
{
	if (!level || a.handle->parent || b.handle->parent)
		return NVML_ERROR_INVALID_ARGUMENT;
	if (check(a) != NVML_SUCCESS || check(b) != NVML_SUCCESS)
		return NVML_ERROR_UNKNOWN;
	if (a.handle->node < 0 || b.handle->node < 0)
		return NVML_ERROR_NOT_SUPPORTED;
	*level = a.handle->node != b.handle->node ? NVML_TOPOLOGY_SYSTEM : a.handle->pcie != b.handle->pcie ? NVML_TOPOLOGY_NODE : NVML_TOPOLOGY_SINGLE;
	return NVML_SUCCESS;
}

/* check_link is the first step of every call about an NVLink. */
static nvmlReturn_t check_link(nvmlDevice_t d, unsigned link, const void *result)
{
	if (d.handle->links == 0)
		return NVML_ERROR_NOT_SUPPORTED;
	return result && link < d.handle->links ? NVML_SUCCESS : NVML_ERROR_INVALID_ARGUMENT;
}

EXPORT nvmlReturn_t nvmlDeviceGetNvLinkState(nvmlDevice_t d, unsigned int link, nvmlEnableState_t *active)
{
	nvmlReturn_t r = check_link(d, link, active);

	if (r == NVML_SUCCESS)
		*active = d.handle->link[link] < 0 ? NVML_FEATURE_DISABLED : NVML_FEATURE_ENABLED;
	return r;
}

EXPORT nvmlReturn_t nvmlDeviceGetNvLinkRemotePciInfo_v2(nvmlDevice_t d, unsigned int link, nvmlPciInfo_t *pci)
{
	nvmlReturn_t r = check_link(d, link, pci);

	return r == NVML_SUCCESS ? address(abs(d.handle->link[link]), pci) : r;
}
#endif

EXPORT nvmlReturn_t nvmlDeviceGetMemoryInfo(nvmlDevice_t d, nvmlMemory_t *memory)
{
	CHECK(d);
	if (strcmp(d.handle->condition, "shared") == 0)
		return NVML_ERROR_NOT_SUPPORTED;
	memory->total = (unsigned long long)(d.handle->parent ? 10240 : d.handle->memory) << 20;
	memory->used = (unsigned long long)(d.handle->parent ? d.handle->parent : d.handle)->used << 20;
	memory->free = memory->total - memory->used;
	return NVML_SUCCESS;
}

EXPORT nvmlReturn_t nvmlDeviceGetUtilizationRates(nvmlDevice_t d, nvmlUtilization_t *u)
{
	CHECK(d);
	if (d.handle->parent)
		return NVML_ERROR_NOT_SUPPORTED;
	u->gpu = d.handle->utilization;
	u->memory = 0;
	return NVML_SUCCESS;
}

EXPORT nvmlReturn_t nvmlDeviceGetFieldValues(nvmlDevice_t d, int count, nvmlFieldValue_t *values)
{
	CHECK(d);
	for (int i = 0; i < count; i++) {
		values[i].nvmlReturn = NVML_ERROR_NOT_SUPPORTED;
		if (values[i].fieldId == NVML_FI_DEV_GET_GPU_RECOVERY_ACTION && strncmp(d.handle->condition, "xid", 3) != 0) {
			values[i].nvmlReturn = NVML_SUCCESS;
			values[i].valueType = NVML_VALUE_TYPE_UNSIGNED_INT;
			values[i].value.uiVal = strcmp(d.handle->condition, "reset") == 0 ? NVML_GPU_RECOVERY_ACTION_GPU_RESET : NVML_GPU_RECOVERY_ACTION_NONE;
			if (strcmp(d.handle->condition, "reboot") == 0)
				values[i].value.uiVal = NVML_GPU_RECOVERY_ACTION_SYSTEM_REBOOT;
		}
	}
	return NVML_SUCCESS;
}

EXPORT nvmlReturn_t nvmlEventSetCreate(nvmlEventSet_t *set)
{
	set->handle = (void *)all;
	return NVML_SUCCESS;
}
EXPORT nvmlReturn_t nvmlDeviceRegisterEvents(nvmlDevice_t d, unsigned long long types, nvmlEventSet_t set)
{
	(void)d, (void)types, (void)set;
	return NVML_SUCCESS;
}
EXPORT nvmlReturn_t nvmlEventSetWait_v2(nvmlEventSet_t set, nvmlEventData_t *data, unsigned int timeout)
{
	(void)set;
	for (unsigned waited = 0; waited < timeout; waited += 50) {
		for (int i = 0, n = look(); i < n; i++)
			if (sscanf(order[i]->condition, "xid%llu", &data->eventData) == 1 && !order[i]->reported) {
				data->device.handle = order[i];
				data->eventType = nvmlEventTypeXidCriticalError;
				order[i]->reported = 1;
				return NVML_SUCCESS;
			}
		usleep(50000);
	}
	return NVML_ERROR_TIMEOUT;
}

/* MIG devices. Each uses one of seven slices of its GPU. */

EXPORT nvmlReturn_t nvmlDeviceIsMigDeviceHandle(nvmlDevice_t d, unsigned int *is)
{
	*is = d.handle->parent != NULL;
	return NVML_SUCCESS;
}

EXPORT nvmlReturn_t nvmlDeviceGetMigMode(nvmlDevice_t d, unsigned int *now, unsigned int *later)
{
	*now = 0;
	for (int i = 0, n = look(); i < n; i++)
		*now |= order[i]->parent == d.handle;
	*later = *now;
	return NVML_SUCCESS;
}

EXPORT nvmlReturn_t nvmlDeviceGetMaxMigDeviceCount(nvmlDevice_t d, unsigned int *count)
{
	(void)d;
	*count = 7;
	return NVML_SUCCESS;
}

EXPORT nvmlReturn_t nvmlDeviceGetMigDeviceHandleByIndex(nvmlDevice_t d, unsigned int index, nvmlDevice_t *device)
{
	for (int i = 0, n = look(); i < n; i++)
		if (order[i]->parent == d.handle && index-- == 0) {
			device->handle = order[i];
			return NVML_SUCCESS;
		}
	return NVML_ERROR_NOT_FOUND;
}

EXPORT nvmlReturn_t nvmlDeviceGetDeviceHandleFromMigDeviceHandle(nvmlDevice_t d, nvmlDevice_t *parent)
{
	parent->handle = d.handle->parent;
	return NVML_SUCCESS;
}
EXPORT nvmlReturn_t nvmlDeviceGetGpuInstanceId(nvmlDevice_t d, unsigned int *id)
{
	*id = d.handle->gi;
	return NVML_SUCCESS;
}
EXPORT nvmlReturn_t nvmlDeviceGetComputeInstanceId(nvmlDevice_t d, unsigned int *id)
{
	*id = d.handle->ci;
	return NVML_SUCCESS;
}

EXPORT nvmlReturn_t nvmlDeviceGetAttributes_v2(nvmlDevice_t d, nvmlDeviceAttributes_t *a)
{
	(void)d;
	memset(a, 0, sizeof *a);
	a->memorySizeMB = 10240;
	a->gpuInstanceSliceCount = a->computeInstanceSliceCount = 1;
	return NVML_SUCCESS;
}
EXPORT nvmlReturn_t nvmlDeviceGetGpuInstanceById(nvmlDevice_t d, unsigned int id, nvmlGpuInstance_t *gi)
{
	(void)id;
	gi->handle = (void *)d.handle;
	return NVML_SUCCESS;
}
EXPORT nvmlReturn_t nvmlGpuInstanceGetComputeInstanceById(nvmlGpuInstance_t gi, unsigned int id, nvmlComputeInstance_t *ci)
{
	(void)id;
	ci->handle = (void *)gi.handle;
	return NVML_SUCCESS;
}
EXPORT nvmlReturn_t nvmlGpuInstanceGetInfo(nvmlGpuInstance_t gi, nvmlGpuInstanceInfo_t *info)
{
	(void)gi;
	memset(info, 0, sizeof *info);
	return NVML_SUCCESS;
}
EXPORT nvmlReturn_t nvmlComputeInstanceGetInfo_v2(nvmlComputeInstance_t ci, nvmlComputeInstanceInfo_t *info)
{
	(void)ci;
	memset(info, 0, sizeof *info);
	return NVML_SUCCESS;
}
EXPORT nvmlReturn_t nvmlDeviceGetGpuInstanceProfileInfo(nvmlDevice_t d, unsigned int profile, nvmlGpuInstanceProfileInfo_t *info)
{
	(void)d;
	memset(info, 0, sizeof *info);
	info->sliceCount = 1;
	info->memorySizeMB = 10240;
	return profile == 0 ? NVML_SUCCESS : NVML_ERROR_NOT_SUPPORTED;
}
EXPORT nvmlReturn_t nvmlGpuInstanceGetComputeInstanceProfileInfo(nvmlGpuInstance_t gi, unsigned int profile, unsigned int engine,
	nvmlComputeInstanceProfileInfo_t *info)
{
	(void)gi;
	memset(info, 0, sizeof *info);
	info->sliceCount = 1;
	return profile == 0 && engine == 0 ? NVML_SUCCESS : NVML_ERROR_NOT_SUPPORTED;
}

/* list answers with one process, or with none if pid is 0. */
static nvmlReturn_t list(unsigned pid, unsigned int *count, nvmlProcessInfo_t *infos)
{
	unsigned room = *count;
	*count = pid != 0;
	if (*count > room)
		return NVML_ERROR_INSUFFICIENT_SIZE;
	if (pid)
		infos[0] = (nvmlProcessInfo_t){.pid = pid};
	return NVML_SUCCESS;
}

EXPORT nvmlReturn_t nvmlDeviceGetComputeRunningProcesses_v3(nvmlDevice_t d, unsigned int *count, nvmlProcessInfo_t *infos)
{
	CHECK(d);
	return list(d.handle->computing, count, infos);
}

EXPORT nvmlReturn_t nvmlDeviceGetGraphicsRunningProcesses_v3(nvmlDevice_t d, unsigned int *count, nvmlProcessInfo_t *infos)
{
	CHECK(d);
	return list(d.handle->drawing, count, infos);
}
