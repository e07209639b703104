/* Files, and the failures that tests ask for. */

#define WRONG_BUILD ((HRESULT)0xC0370101)
#define PENDING ((HRESULT)0xC0370103)
#define INVALID_STATE ((HRESULT)0xC0370105)
#define INVALID_JSON ((HRESULT)0xC037010D)
#define NO_SUCH_SYSTEM ((HRESULT)0xC037010E)
#define SYSTEM_EXISTS ((HRESULT)0xC037010F)
#define ALREADY_STOPPED ((HRESULT)0xC0370110)
#define LAST_ERROR HRESULT_FROM_WIN32(GetLastError())
#define SHARE_ALL (FILE_SHARE_READ | FILE_SHARE_WRITE | FILE_SHARE_DELETE)

#define API __declspec(dllexport) HRESULT WINAPI

static text state;

static BOOL find_state(void)
{
	for (text v = GetEnvironmentStringsW(); *v; v += wcslen(v) + 1)
		if (wcsstr(v, L"HCS_STAND_IN") == v)
			state = wcschr(v, '=') + 1;
	return state != NULL;
}

static text join(text folder, text name) { return format(L"%ls\\%ls", folder, name); }

static text base_name(text path) { return wcsrchr(path, '\\') ? wcsrchr(path, '\\') + 1 : path; }

static BOOL exists(text path) { return GetFileAttributesW(path) != INVALID_FILE_ATTRIBUTES; }

static BOOL is_folder(text path) { return exists(path) && GetFileAttributesW(path) & FILE_ATTRIBUTE_DIRECTORY; }

/* Returns a file's content, or NULL. */
static char *read_bytes(text path, DWORD *size)
{
	HANDLE file = CreateFileW(path, GENERIC_READ, SHARE_ALL, NULL, OPEN_EXISTING, 0, NULL);
	if (file == INVALID_HANDLE_VALUE)
		return NULL;
	DWORD length = GetFileSize(file, NULL);
	char *data = calloc(length + 1, 1);
	ReadFile(file, data, length, size, NULL);
	CloseHandle(file);
	return data;
}

/* Returns the text in a file, which is empty if that is missing. */
static text read_text(text path)
{
	DWORD size = 0;
	char *data = read_bytes(path, &size);
	WCHAR *out = calloc(size + 1, sizeof(WCHAR));
	MultiByteToWideChar(CP_UTF8, 0, data, size, out, size);
	return out;
}

/* With OPEN_ALWAYS, it appends. */
static BOOL write_text(text path, text content, DWORD disposition)
{
	HANDLE file = CreateFileW(path, disposition == OPEN_ALWAYS ? FILE_APPEND_DATA : GENERIC_WRITE, SHARE_ALL, NULL, disposition, 0, NULL);
	DWORD size = 3 * wcslen(content);
	char *data = malloc(size + 1);
	size = WideCharToMultiByte(CP_UTF8, 0, content, wcslen(content), data, size, NULL, NULL);
	return file != INVALID_HANDLE_VALUE && WriteFile(file, data, size, &size, NULL) && CloseHandle(file);
}

/* Returns the names in a folder. NULL follows the last one. */
static text *list(text folder)
{
	WIN32_FIND_DATAW entry;
	text *names = calloc(1, sizeof(text));
	HANDLE search = FindFirstFileW(join(folder, L"*"), &entry);
	for (int n = 0, more = search != INVALID_HANDLE_VALUE; more; more = FindNextFileW(search, &entry)) {
		if (!same(entry.cFileName, L".") && !same(entry.cFileName, L"..")) {
			names = realloc(names, (n + 2) * sizeof(text));
			names[n++] = format(L"%ls", entry.cFileName);
			names[n] = NULL;
		}
	}
	FindClose(search);
	return names;
}

static BOOL copy_tree(text from, text to)
{
	if (!is_folder(from))
		return CopyFileW(from, to, FALSE);
	CreateDirectoryW(to, NULL);
	for (text *name = list(from); *name; name++)
		if (!copy_tree(join(from, *name), join(to, *name)))
			return FALSE;
	return TRUE;
}

static BOOL remove_tree(text path)
{
	if (!is_folder(path))
		return DeleteFileW(path);
	for (text *name = list(path); *name; name++)
		remove_tree(join(path, *name));
	return RemoveDirectoryW(path);
}

/* Returns the path of a file in one of the state's folders. */
static text entry(text kind, text name)
{
	CreateDirectoryW(join(state, kind), NULL);
	return join(join(state, kind), name);
}

/* Returns the failure that a test wants of a function, if any. */
static HRESULT failure(const char *function)
{
	return wcstoul(read_text(format(L"%ls\\fail-%hs", state, function)), NULL, 16);
}

static HRESULT begin(const char *function)
{
	text hold = format(L"%ls\\hold-%hs", state, function);
	write_text(join(state, L"calls"), format(L"%hs\n", function), OPEN_ALWAYS);
	if (exists(hold))
		write_text(format(L"%ls\\held-%hs", state, function), format(L"%lu", GetCurrentProcessId()), CREATE_ALWAYS);
	while (exists(hold))
		Sleep(20);
	return failure(function);
}

/* Returns from the function if there is an error. */
#define TRY(call) \
	do { \
		HRESULT error_ = (call); \
		if (error_) \
			return error_; \
	} while (0)

#define BEGIN TRY(begin(__func__))
