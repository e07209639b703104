/*
 * Fills gaps in Wine 8's ntdll.dll, in the Go programs that the tests run:
 *
 *   - Wine refuses the newer way to delete a file with a status after which os.RemoveAll doesn't try the older one.
 *   - It has no junctions. Here they are symbolic links of Linux, which all programs under Wine follow.
 *   - As root, it ignores permissions. Here a file that allows nothing can be deleted only with the restore privilege.
 *   - It forgets or refuses the limits of job objects. Here they can be read back, also from inside, but nothing enforces them.
 *   - It gives a process in a pseudoconsole no standard handles.
 *   - Its desktops have no heaps, and user32.dll has no CreateDesktopExW. Here a heap's size can be read back, but nothing fills it.
 */
#include <stdio.h>
#include <stdlib.h>
#include <windows.h>
#include <winternl.h>

#define NOT_SUPPORTED ((NTSTATUS)0xC00000BB)
#define ACCESS_DENIED ((NTSTATUS)0xC0000022)
#define DIRECTORY_NOT_EMPTY ((NTSTATUS)0xC0000101)

enum { DISPOSITION_EX = 64, OBJECT_NAME = 1, CPU_RATE = 15, LONGEST = 4096 };
enum { SYS_LSTAT = 6, SYS_MKDIR = 83, SYS_RMDIR = 84, SYS_UNLINK = 87, SYS_SYMLINK = 88, SYS_READLINK = 89 };

static char *(CDECL *unix_name)(const WCHAR *);
static NTSTATUS (WINAPI *set_file)(HANDLE, IO_STATUS_BLOCK *, void *, ULONG, int);
static NTSTATUS (WINAPI *open_file)(HANDLE *, ACCESS_MASK, OBJECT_ATTRIBUTES *, IO_STATUS_BLOCK *, ULONG, ULONG);
static NTSTATUS (WINAPI *control_file)(HANDLE, HANDLE, void *, void *, IO_STATUS_BLOCK *, ULONG, void *, ULONG, void *, ULONG);
static NTSTATUS (WINAPI *set_job)(HANDLE, int, void *, ULONG);
static NTSTATUS (WINAPI *query_job)(HANDLE, int, void *, ULONG, ULONG *);

/* Calls Linux, and returns a negative number if that fails. */
static INT64 linux_call(INT64 number, const void *a, const void *b, INT64 c)
{
	__asm__ volatile("syscall" : "+a"(number) : "D"(a), "S"(b), "d"(c) : "rcx", "r11", "memory");
	return number;
}

/* Returns the Linux path of a name in a folder. Either can be missing. The caller releases it. */
static char *linux_path(HANDLE folder, const WCHAR *name, size_t bytes)
{
	WCHAR path[2 * LONGEST] = {0};
	DWORD n = folder ? GetFinalPathNameByHandleW(folder, path, LONGEST, 0) : 0;
	if (n >= LONGEST || bytes >= LONGEST)
		return NULL;
	if (n && bytes && path[n - 1] != '\\')
		path[n++] = '\\';
	memcpy(path + n, name, bytes);
	path[1] = '\\'; /* \??\ becomes \\?\ */
	return unix_name(path);
}

static void release(char *path) { HeapFree(GetProcessHeap(), 0, path); }

/* Wine turns permissions that allow nothing into the mode 0. */
static BOOL is_locked(const char *path)
{
	struct {
		UINT64 device, inode, links;
		UINT32 mode, rest[29];
	} status;
	return linux_call(SYS_LSTAT, path, &status, 0) == 0 && (status.mode & 0777) == 0;
}

static BOOL may_restore(void)
{
	enum { RESTORE = 18 };
	PRIVILEGE_SET wanted = {1, PRIVILEGE_SET_ALL_NECESSARY, {{{RESTORE, 0}, 0}}};
	HANDLE token;
	BOOL enabled = FALSE;
	if (OpenThreadToken(GetCurrentThread(), TOKEN_QUERY, TRUE, &token) || OpenProcessToken(GetCurrentProcess(), TOKEN_QUERY, &token)) {
		PrivilegeCheck(token, &wanted, &enabled);
		CloseHandle(token);
	}
	return enabled;
}

static NTSTATUS WINAPI our_set_file(HANDLE file, IO_STATUS_BLOCK *io, void *info, ULONG size, int class)
{
	if (class == FileBasicInformation) { /* Wine would change the mode along with the read-only attribute */
		char *path = linux_path(file, L"", 0);
		BOOL locked = path && is_locked(path);
		release(path);
		if (locked && !may_restore())
			return ACCESS_DENIED;
	}
	return class == DISPOSITION_EX ? NOT_SUPPORTED : set_file(file, io, info, size, class);
}

/* Wine would delete a link's target. So a junction that is opened to be deleted becomes an empty folder again. */
static NTSTATUS WINAPI our_open_file(HANDLE *file, ACCESS_MASK access, OBJECT_ATTRIBUTES *a, IO_STATUS_BLOCK *io, ULONG share, ULONG options)
{
	if (access & DELETE && !(options & FILE_NON_DIRECTORY_FILE)) {
		char first, *path = linux_path(a->RootDirectory, a->ObjectName->Buffer, a->ObjectName->Length);
		if (path && linux_call(SYS_READLINK, path, &first, 1) > 0 && linux_call(SYS_UNLINK, path, 0, 0) == 0)
			linux_call(SYS_MKDIR, path, (void *)0755, 0);
		BOOL locked = path && is_locked(path);
		release(path);
		if (locked && !(options & FILE_OPEN_FOR_BACKUP_INTENT && may_restore()))
			return ACCESS_DENIED;
	}
	return open_file(file, access, a, io, share, options);
}

struct mount_point {
	ULONG tag;
	USHORT size, reserved, target_offset, target_size, print_offset, print_size;
	WCHAR names[];
};

static NTSTATUS WINAPI our_control_file(HANDLE file, HANDLE event, void *apc, void *context, IO_STATUS_BLOCK *io, ULONG code,
					void *in, ULONG in_size, void *out, ULONG out_size)
{
	struct mount_point *point = in;
	if (code != FSCTL_SET_REPARSE_POINT || point->tag != IO_REPARSE_TAG_MOUNT_POINT)
		return control_file(file, event, apc, context, io, code, in, in_size, out, out_size);
	char *path = linux_path(file, L"", 0), *target = linux_path(NULL, point->names + point->target_offset / 2, point->target_size);
	BOOL made = linux_call(SYS_RMDIR, path, 0, 0) == 0 && linux_call(SYS_SYMLINK, target, path, 0) == 0;
	release(path);
	release(target);
	io->Information = 0;
	return io->Status = made ? 0 : DIRECTORY_NOT_EMPTY;
}

/* The limits of a job with a name are in the registry, where other processes find them. Returns whether class is a limit. */
static BOOL limit_name(HANDLE job, int class, WCHAR name[MAX_PATH])
{
	struct {
		UNICODE_STRING name;
		WCHAR room[MAX_PATH];
	} object = {0};
	if (class != CPU_RATE && class != JobObjectExtendedLimitInformation)
		return FALSE;
	NtQueryObject(job, OBJECT_NAME, &object, sizeof object, NULL);
	name[0] = 0;
	if (object.name.Length)
		_snwprintf(name, MAX_PATH, L"%d %ls", class, object.name.Buffer);
	return TRUE;
}

static NTSTATUS WINAPI our_set_job(HANDLE job, int class, void *info, ULONG size)
{
	WCHAR name[MAX_PATH];
	if (limit_name(job, class, name) && name[0])
		RegSetKeyValueW(HKEY_LOCAL_MACHINE, L"Software\\JobLimits", name, REG_BINARY, info, size);
	return class == CPU_RATE ? 0 : set_job(job, class, info, size);
}

/* Finds the name of a limit among those of the jobs that the current process is in. */
static void own_limit_name(int class, WCHAR name[MAX_PATH])
{
	HKEY key;
	BOOL inside = FALSE;
	if (RegOpenKeyW(HKEY_LOCAL_MACHINE, L"Software\\JobLimits", &key) == 0) {
		for (DWORD n = 0; !inside && RegEnumValueW(key, n, name, &(DWORD){MAX_PATH}, NULL, NULL, NULL, NULL) == 0; n++) {
			WCHAR global[MAX_PATH + 8];
			_snwprintf(global, ARRAYSIZE(global), L"Global%ls", wcsrchr(name, '\\'));
			HANDLE job = _wtoi(name) == class ? OpenJobObjectW(JOB_OBJECT_QUERY, FALSE, global) : NULL;
			if (job) {
				IsProcessInJob(GetCurrentProcess(), job, &inside);
				CloseHandle(job);
			}
		}
		RegCloseKey(key);
	}
	if (!inside)
		name[0] = 0;
}

static NTSTATUS WINAPI our_query_job(HANDLE job, int class, void *info, ULONG size, ULONG *written)
{
	WCHAR name[MAX_PATH];
	if (!limit_name(job, class, name))
		return query_job(job, class, info, size, written);
	if (!job)
		own_limit_name(class, name);
	memset(info, 0, size);
	if (written)
		*written = size;
	RegGetValueW(HKEY_LOCAL_MACHINE, L"Software\\JobLimits", name, RRF_RT_REG_BINARY, NULL, info, &size);
	return 0;
}

/* Finds a function as Wine's GetProcAddress does. */
static void *wine_function(HMODULE module, const char *name)
{
	NTSTATUS WINAPI LdrGetProcedureAddress(HMODULE, ANSI_STRING *, ULONG, void **);
	ANSI_STRING text;
	void *found = NULL;
	BOOL named = !IS_INTRESOURCE(name);
	RtlInitAnsiString(&text, named ? name : "");
	NTSTATUS status = LdrGetProcedureAddress(module ? module : GetModuleHandleW(NULL), named ? &text : NULL, named ? 0 : (ULONG_PTR)name, &found);
	if (status)
		SetLastError(RtlNtStatusToDosError(status));
	return found;
}

/* Only programs that have loaded user32.dll get here. Linking it would connect all others to a desktop, too. */
#define USER32(name) ((__typeof__(name) *)wine_function(GetModuleHandleW(L"user32.dll"), #name))

static HDESK WINAPI our_create_desktop(WCHAR *name, WCHAR *device, DEVMODEW *mode, DWORD flags, ACCESS_MASK access, SECURITY_ATTRIBUTES *a,
				       ULONG heap, void *reserved)
{
	if (device || mode || reserved || !(access & DESKTOP_CREATEWINDOW)) {
		SetLastError(ERROR_INVALID_PARAMETER);
		return NULL;
	}
	RegSetKeyValueW(HKEY_LOCAL_MACHINE, L"Software\\DesktopHeaps", name, REG_DWORD, &heap, sizeof heap);
	return USER32(CreateDesktopW)(name, NULL, NULL, flags, access, a);
}

/* A desktop that was made without a size has that of a service's. */
static BOOL WINAPI our_describe_object(HANDLE object, int what, void *info, DWORD size, DWORD *needed)
{
	enum { HEAP_SIZE = 5 };
	WCHAR name[MAX_PATH];
	if (what != HEAP_SIZE)
		return USER32(GetUserObjectInformationW)(object, what, info, size, needed);
	if (!USER32(GetUserObjectInformationW)(object, UOI_NAME, name, sizeof name, NULL))
		return FALSE;
	if (RegGetValueW(HKEY_LOCAL_MACHINE, L"Software\\DesktopHeaps", name, RRF_RT_REG_DWORD, NULL, info, &size))
		*(ULONG *)info = 768;
	return TRUE;
}

static void *WINAPI our_find_function(HMODULE module, const char *name)
{
	if (!IS_INTRESOURCE(name) && strcmp(name, "CreateDesktopExW") == 0)
		return our_create_desktop;
	if (!IS_INTRESOURCE(name) && strcmp(name, "GetUserObjectInformationW") == 0)
		return our_describe_object;
	return wine_function(module, name);
}

/* Overwrites the start of a function with a jump to ours. */
static void replace(void *theirs, void *ours)
{
	BYTE jump[] = {0x48, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xe0}; /* mov rax, ours; jmp rax */
	DWORD protection;
	memcpy(jump + 2, &ours, sizeof ours);
	VirtualProtect(theirs, sizeof jump, PAGE_EXECUTE_READWRITE, &protection);
	memcpy(theirs, jump, sizeof jump);
	VirtualProtect(theirs, sizeof jump, protection, &protection);
}

/* Redirects a system call, and returns a copy of the original. In Wine, each is 32 bytes that work at any address. */
static void *redirect(const char *name, void *ours)
{
	enum { SIZE = 32 };
	static BYTE *copies;
	void *theirs = GetProcAddress(GetModuleHandleW(L"ntdll.dll"), name);
	copies = copies ? copies + SIZE : VirtualAlloc(NULL, 4096, MEM_COMMIT | MEM_RESERVE, PAGE_EXECUTE_READWRITE);
	memcpy(copies, theirs, SIZE);
	replace(theirs, ours);
	return copies;
}

static void open_console(DWORD which, const WCHAR *name)
{
	if (GetStdHandle(which))
		return;
	HANDLE h = CreateFileW(name, GENERIC_READ | GENERIC_WRITE, FILE_SHARE_READ | FILE_SHARE_WRITE, NULL, OPEN_EXISTING, 0, NULL);
	if (h != INVALID_HANDLE_VALUE)
		SetStdHandle(which, h);
}

BOOL WINAPI DllMain(HINSTANCE self, DWORD reason, void *unused)
{
	if (reason == DLL_PROCESS_ATTACH) {
		unix_name = (void *)GetProcAddress(GetModuleHandleW(L"kernel32.dll"), "wine_get_unix_file_name");
		set_file = redirect("NtSetInformationFile", our_set_file);
		open_file = redirect("NtOpenFile", our_open_file);
		control_file = redirect("NtFsControlFile", our_control_file);
		set_job = redirect("NtSetInformationJobObject", our_set_job);
		query_job = redirect("NtQueryInformationJobObject", our_query_job);
		replace(GetProcAddress(GetModuleHandleW(L"kernel32.dll"), "GetProcAddress"), our_find_function);
		open_console(STD_INPUT_HANDLE, L"CONIN$");
		open_console(STD_OUTPUT_HANDLE, L"CONOUT$");
	}
	return TRUE;
}
