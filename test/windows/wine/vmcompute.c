/*
 * Stands in for the Host Compute Service, its layers and the Host Network Service, as far as isolator-hcs uses them. It checks what
 * it's given and the order of calls, and really starts commands. It isolates and limits nothing.
 *
 * Its state is in the folder that a variable names which begins with HCS_STAND_IN. Without one, the library doesn't load, as on a
 * machine without the Containers feature. Tests read and write these files there:
 *
 *   containers\ID, commands\ID   the description of each container that was created, and of its first command
 *   networks\, endpoints\        what HNS has now
 *   calls                        a line for each call that changes something
 *   fail-FUNCTION                the function returns the hexadecimal number in the file
 *   hold-FUNCTION                the function makes held-FUNCTION, and waits until the file is gone
 *
 * The processes are short-lived, so it frees no memory.
 */
#include "vmcompute/text.h"
#include <psapi.h>

#include "vmcompute/state.h"
#include "vmcompute/layer.h"
#include "vmcompute/network.h"
#include "vmcompute/container.h"
#include "vmcompute/process.h"

/* Layers are written with BackupWrite, which Wine doesn't implement. */
static void replace_backup_write(void)
{
	BYTE jump[] = {0x48, 0xb8, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xe0}; /* mov rax, ours; jmp rax */
	void *ours = backup_write, *theirs = GetProcAddress(GetModuleHandleW(L"kernel32.dll"), "BackupWrite");
	DWORD protection;
	memcpy(jump + 2, &ours, sizeof ours);
	VirtualProtect(theirs, sizeof jump, PAGE_EXECUTE_READWRITE, &protection);
	memcpy(theirs, jump, sizeof jump);
	VirtualProtect(theirs, sizeof jump, protection, &protection);
}

BOOL WINAPI DllMain(HINSTANCE self, DWORD reason, void *unused)
{
	if (reason != DLL_PROCESS_ATTACH)
		return TRUE;
	if (find_state())
		replace_backup_write();
	return state != NULL;
}
