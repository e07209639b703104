/* Strings, and just enough JSON for documents without white space. A JSON value is a pointer to its beginning, or NULL. */

#define __USE_MINGW_ANSI_STDIO 0
#include <stdio.h>
#include <stdlib.h>
#include <wchar.h>
#include <windows.h>

typedef const WCHAR *text;

static WCHAR *format(text pattern, ...)
{
	va_list args;
	va_start(args, pattern);
	int length = _vscwprintf(pattern, args);
	va_end(args);
	WCHAR *out = calloc(length + 1, sizeof(WCHAR));
	va_start(args, pattern);
	_vsnwprintf(out, length + 1, pattern, args);
	va_end(args);
	return out;
}

/* Returns a copy that the caller of the API frees. */
static WCHAR *for_caller(text s) { return wcscpy(CoTaskMemAlloc((wcslen(s) + 1) * sizeof(WCHAR)), s); }

static BOOL same(text a, text b) { return _wcsicmp(a, b) == 0; }

/* Returns the end of a value. */
static text skip(text p)
{
	for (int depth = 0; *p; p++) {
		if (*p == '"') {
			for (p++; *p && *p != '"'; p++)
				p += *p == '\\';
		} else if (*p == '{' || *p == '[') {
			depth++;
		} else if (*p == '}' || *p == ']') {
			if (depth-- == 0)
				break;
		} else if (depth == 0 && (*p == ',' || *p == ':')) {
			break;
		}
	}
	return p;
}

/* first and next walk through an array, or through the names and values of an object. */
static text first(text list) { return list && (*list == '[' || *list == '{') && list[1] != ']' && list[1] != '}' ? list + 1 : NULL; }

static text next(text value)
{
	text end = skip(value);
	return *end == ',' || *end == ':' ? end + 1 : NULL;
}

/* Returns a string's content, which is empty for other values. */
static WCHAR *string(text p)
{
	if (!p || *p != '"')
		return format(L"");
	WCHAR *out = calloc(skip(p) - p, sizeof(WCHAR)), *to = out;
	for (p++; *p != '"'; p++) {
		if (*p != '\\') {
			*to++ = *p;
		} else if (*++p == 'u') {
			*to++ = wcstoul(format(L"%.4ls", p + 1), NULL, 16);
			p += 4;
		} else {
			*to++ = *p == 'n' ? '\n' : *p == 'r' ? '\r' : *p == 't' ? '\t' : *p;
		}
	}
	return out;
}

static text member(text object, text name)
{
	for (text key = first(object); key; key = next(next(key)))
		if (same(string(key), name))
			return next(key);
	return NULL;
}

static WCHAR *string_of(text object, text name) { return string(member(object, name)); }

static INT64 number_of(text object, text name) { return member(object, name) ? _wtoi64(member(object, name)) : 0; }

static BOOL flag_of(text object, text name) { return member(object, name) && *member(object, name) == 't'; }

/* Adds an element to a list that has commas but no brackets. */
static text append(text list, text element) { return format(L"%ls%ls%ls", list, *list ? L"," : L"", element); }

static text guid_text(const GUID *id)
{
	WCHAR braced[40];
	StringFromGUID2(id, braced, 40);
	return format(L"%.36ls", braced + 1);
}

/* Returns the same GUID for the same name. */
static GUID guid_of(text name)
{
	UINT64 halves[2] = {14695981039346656037ULL, 1};
	GUID id;
	for (; *name; name++) {
		halves[0] = (halves[0] ^ *name) * 1099511628211ULL;
		halves[1] = halves[1] * 31 + halves[0];
	}
	memcpy(&id, halves, sizeof id);
	return id;
}

static text id_of(text name)
{
	GUID id = guid_of(name);
	return guid_text(&id);
}
