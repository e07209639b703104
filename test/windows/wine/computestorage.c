/*
 * Stands in for the storage functions of the Host Compute Service, as far as isolator-hcs uses them. It shares its layers, its state
 * and the files for failures with vmcompute.c, which describes them.
 */
#include "vmcompute/text.h"
#include "vmcompute/state.h"

API HcsDestroyLayer(text path)
{
	BEGIN;
	if (exists(join(path, L"attached")))
		return HRESULT_FROM_WIN32(ERROR_SHARING_VIOLATION);
	return remove_tree(path) ? S_OK : LAST_ERROR;
}

BOOL WINAPI DllMain(HINSTANCE self, DWORD reason, void *unused) { return reason != DLL_PROCESS_ATTACH || find_state(); }
