/*
 * Layers. Each has the whole file system in Files, where Windows would have placeholders for the files of those below, and the path
 * of the next lower one in a file named parent. A writable layer has the files attached and prepared while it's in those states.
 */

struct descriptor {
	GUID id;
	ULONG flags;
	text path;
};

/* What backup_write has read of the current stream. */
struct stream {
	WIN32_STREAM_ID header;
	DWORD header_bytes;
};

/* Writes the data in a backup stream to a file, and drops the rest, such as permissions. */
static BOOL WINAPI backup_write(HANDLE file, BYTE *data, DWORD size, DWORD *written, BOOL abort, BOOL security, void **context)
{
	enum { HEADER = offsetof(WIN32_STREAM_ID, cStreamName) };
	struct stream *s = *context = *context ? *context : calloc(1, sizeof *s);
	WIN32_STREAM_ID *h = &s->header;
	for (DWORD n, left = abort ? 0 : size; left > 0; data += n, left -= n) {
		if (s->header_bytes < HEADER) {
			n = min(left, HEADER - s->header_bytes);
			memcpy((BYTE *)h + s->header_bytes, data, n);
			s->header_bytes += n;
		} else if (h->dwStreamNameSize > 0) {
			h->dwStreamNameSize -= n = min(left, h->dwStreamNameSize);
		} else {
			h->Size.QuadPart -= n = min(left, h->Size.QuadPart);
			if (h->dwStreamId == BACKUP_DATA && !WriteFile(file, data, n, &n, NULL))
				return FALSE;
		}
		if (s->header_bytes == HEADER && h->dwStreamNameSize == 0 && h->Size.QuadPart == 0)
			s->header_bytes = 0;
	}
	if (written)
		*written = size;
	return TRUE;
}

/* Checks that descriptors have all the layers of an image, the highest first. */
static HRESULT check_layers(const struct descriptor *layers, size_t count)
{
	for (size_t n = 0; n < count; n++) {
		if (!same(guid_text(&layers[n].id), id_of(base_name(layers[n].path))))
			return E_INVALIDARG;
		if (!same(read_text(join(layers[n].path, L"parent")), n + 1 < count ? layers[n + 1].path : L""))
			return E_INVALIDARG;
	}
	return count > 0 && exists(join(layers[count - 1].path, L"blank.vhdx")) ? S_OK : HRESULT_FROM_WIN32(ERROR_FILE_NOT_FOUND);
}

static HRESULT make_file(text folder, text name, text content) { return write_text(join(folder, name), content, CREATE_NEW) ? S_OK : LAST_ERROR; }

API NameToGuid(text name, GUID *id)
{
	*id = guid_of(name);
	return S_OK;
}

API ProcessBaseImage(text path)
{
	BEGIN;
	return is_folder(join(path, L"Files")) ? make_file(path, L"blank.vhdx", L"") : HRESULT_FROM_WIN32(ERROR_PATH_NOT_FOUND);
}

API ProcessUtilityImage(text path)
{
	BEGIN;
	return is_folder(join(path, L"Files")) ? make_file(path, L"SystemTemplate.vhdx", L"") : HRESULT_FROM_WIN32(ERROR_PATH_NOT_FOUND);
}

/* In the format for imports, a file has its attributes and then a backup stream. Folders have such a file beside them. */
static HRESULT import_tree(text from, text to)
{
	if (is_folder(from)) {
		CreateDirectoryW(to, NULL);
		for (text *name = list(from); *name; name++)
			if (!wcsstr(*name, L".$wcidirs$"))
				TRY(import_tree(join(from, *name), join(to, *name)));
		return S_OK;
	}
	DWORD size = 0;
	void *context = NULL;
	BYTE *data = (BYTE *)read_bytes(from, &size);
	if (size < sizeof(DWORD))
		return HRESULT_FROM_WIN32(ERROR_INVALID_DATA);
	HANDLE file = CreateFileW(to, GENERIC_WRITE, 0, NULL, CREATE_ALWAYS, 0, NULL);
	HRESULT result = backup_write(file, data + sizeof(DWORD), size - sizeof(DWORD), NULL, FALSE, FALSE, &context) ? S_OK : LAST_ERROR;
	CloseHandle(file);
	return result;
}

API ImportLayer(void *driver, text path, text from, const struct descriptor *below, size_t count)
{
	BEGIN;
	TRY(check_layers(below, count));
	TRY(make_file(path, L"parent", below->path));
	if (!copy_tree(join(below->path, L"Files"), join(path, L"Files")))
		return LAST_ERROR;
	return import_tree(join(from, L"Files"), join(path, L"Files"));
}

API CreateSandboxLayer(void *driver, text path, void *unused, const struct descriptor *below, size_t count)
{
	BEGIN;
	TRY(check_layers(below, count));
	TRY(make_file(path, L"sandbox.vhdx", L"an empty file system"));
	return make_file(path, L"parent", below->path);
}

API ActivateLayer(void *driver, text path)
{
	BEGIN;
	return exists(join(path, L"sandbox.vhdx")) ? make_file(path, L"attached", L"") : HRESULT_FROM_WIN32(ERROR_FILE_NOT_FOUND);
}

API PrepareLayer(void *driver, text path, const struct descriptor *below, size_t count)
{
	BEGIN;
	TRY(check_layers(below, count));
	if (!exists(join(path, L"attached")) || !same(read_text(join(path, L"parent")), below->path))
		return E_INVALIDARG;
	return make_file(path, L"prepared", L"");
}

static text volume_of(text path) { return format(L"\\\\?\\Volume{%ls}", id_of(path)); }

API GetLayerMountPath(void *driver, text path, size_t *length, WCHAR *buffer)
{
	text found = exists(join(path, L"attached")) ? volume_of(path) : path;
	if (buffer && *length > wcslen(found))
		wcscpy(buffer, found);
	*length = wcslen(found) + 1;
	return S_OK;
}

API UnprepareLayer(void *driver, text path)
{
	BEGIN;
	return DeleteFileW(join(path, L"prepared")) ? S_OK : LAST_ERROR;
}

API DeactivateLayer(void *driver, text path)
{
	BEGIN;
	if (exists(join(path, L"prepared")))
		return HRESULT_FROM_WIN32(ERROR_BUSY);
	return DeleteFileW(join(path, L"attached")) ? S_OK : LAST_ERROR;
}
