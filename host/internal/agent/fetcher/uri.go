package fetcher

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
)

// BuiltInSchemes are the schemes that need no program of the site.
var BuiltInSchemes = []string{"file", "http", "https", "ftp", "ftps"}

// UploadScheme duplicates uploaduri.Scheme, so that the agent doesn't have to import that package.
const UploadScheme = "mezzo-upload"

// IsUpload reports whether a URI refers to a job's upload. For such a URI, OutputFile is the folder to unpack the upload into.
func IsUpload(uri string) bool { return strings.HasPrefix(uri, UploadScheme+":") }

// IsRemote reports whether a URI is valid and names something other than a file of this machine.
func IsRemote(uri string) bool {
	u, err := ParseURI(uri)
	return err == nil && u.Scheme != "file"
}

// ParseURI parses a URI. A plain path is a file.
func ParseURI(value string) (*url.URL, error) {
	if value == "" {
		return nil, errors.New("it is empty")
	}
	scheme, _, ok := strings.Cut(value, ":")
	if !ok || strings.Contains(scheme, "/") || filepath.IsAbs(value) {
		return &url.URL{Scheme: "file", Path: filepath.ToSlash(value)}, nil
	}
	u, err := url.Parse(value)
	if err != nil {
		if inner, ok := errors.AsType[*url.Error](err); ok {
			err = inner.Err
		}
		return nil, err
	}
	switch u.Scheme {
	case "http", "https", "ftp", "ftps":
		if u.Host == "" {
			return nil, errors.New("it names no host")
		}
	case "file":
		if u.Host != "" && u.Host != "localhost" {
			return nil, fmt.Errorf("it names the host %q, but files are read only from this machine", u.Host)
		}
		if u.Path == "" {
			return nil, errors.New("it names no file")
		}
		if filepath.VolumeName(u.Path[1:]) != "" { // file:///C:/app.zip
			u.Path = u.Path[1:]
		}
	}
	return u, nil
}
