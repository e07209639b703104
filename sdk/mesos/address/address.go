// Package address parses the address of a master's or agent's HTTP API as people write it. It imports only
// the standard library.
package address

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strconv"
	"strings"

	"github.com/mezzo-cluster/mezzo/sdk/textfile"
)

// Parse parses HOST:PORT or a URL like http://HOST:PORT, with or without a trailing slash. If text has no
// scheme, the URL gets the given one, which is http or https. The URL has only a scheme and a host. Errors
// quote the text and say what's expected.
func Parse(text, scheme string) (*url.URL, error) {
	u, err := parse(text, scheme)
	if err != nil {
		return nil, fmt.Errorf("address %q: %w; want HOST:PORT or http://HOST:PORT", Redact(text), err)
	}
	return u, nil
}

// Expand returns the trimmed content of the file if text is file://PATH, and otherwise text.
func Expand(text string) (string, error) {
	path, ok := strings.CutPrefix(text, "file://")
	if !ok {
		return text, nil
	}
	content, err := textfile.Read(path)
	return strings.TrimSpace(string(content)), err
}

// Redact removes the credentials from a URL, which needn't be valid.
func Redact(text string) string {
	if scheme, rest, ok := strings.Cut(text, "://"); ok {
		return scheme + "://" + rest[strings.LastIndex(rest, "@")+1:]
	}
	return text
}

func parse(text, scheme string) (*url.URL, error) {
	if text == "" {
		return nil, errors.New("it's empty")
	}
	if !strings.Contains(text, "://") {
		if _, _, err := net.SplitHostPort(text); err != nil && !strings.Contains(text, "/") {
			return nil, hostPortError(err)
		}
		text = scheme + "://" + text
	}
	u, err := url.Parse(text)
	switch {
	case err != nil:
		var detail *url.Error
		if errors.As(err, &detail) {
			err = detail.Err
		}
		return nil, err
	case u.Scheme != "http" && u.Scheme != "https":
		return nil, fmt.Errorf("unsupported scheme %s", u.Scheme)
	case u.Hostname() == "":
		return nil, errors.New("missing host")
	case u.User != nil:
		return nil, errors.New("it must not contain a user name")
	case strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != "":
		return nil, errors.New("unexpected text after the port")
	}
	if port, err := strconv.ParseUint(u.Port(), 10, 16); u.Port() != "" && (err != nil || port == 0) {
		return nil, fmt.Errorf("invalid port %s", u.Port())
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}

// hostPortError removes the address from the error, because the caller quotes it.
func hostPortError(err error) error {
	var detail *net.AddrError
	if errors.As(err, &detail) {
		return errors.New(detail.Err)
	}
	return err
}
