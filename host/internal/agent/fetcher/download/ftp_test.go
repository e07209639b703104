//go:build linux

package download_test

import (
	"bufio"
	"net"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher/download"
)

// serveFTP serves a folder with a real FTP server, and returns its address.
func serveFTP(t *testing.T, folder string, options ...string) string {
	t.Helper()
	args := append([]string{"-m", "pyftpdlib", "-i", "127.0.0.1", "-p", "0", "-d", folder}, options...)
	cmd := exec.Command("/usr/bin/python3", args...) // Debian's, which has python3-pyftpdlib
	out, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		if m := regexp.MustCompile(`starting FTP server on ([0-9.:]+),`).FindStringSubmatch(lines.Text()); m != nil {
			go func() {
				for lines.Scan() { // it would stop if nobody read its log
				}
			}()
			return m[1]
		}
	}
	t.Fatal("the FTP server, Debian's python3-pyftpdlib, didn't start")
	return ""
}

func TestFTP(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	writeFile(t, filepath.Join(folder, "a file.txt"), []byte("by ftp"))
	open, closed := serveFTP(t, folder), serveFTP(t, folder, "-u", "me", "-P", "secret")
	for _, c := range []struct{ uri, err string }{
		{"ftp://" + open + "/a%20file.txt", ""},
		{"ftp://me:secret@" + closed + "/a%20file.txt", ""},
		{"ftp://me:wrong@" + closed + "/a%20file.txt", "Authentication failed"},
		{"ftp://" + open + "/missing", "No such file"},
		{"ftp://" + open + "/x%0d%0aDELE%20x", "CR or LF"},
		{"ftp://127.0.0.1:1/x", "connection refused"},
	} {
		sandbox, _, err := fetch(t, download.Config{}, fetcher.URI{Value: c.uri, OutputFile: "out"})
		if c.err == "" {
			if got := tree(t, sandbox); err != nil || got["out"] != "-rw-r--r-- by ftp" {
				t.Errorf("%s: %v, %v", c.uri, got, err)
			}
		} else if err == nil || !strings.Contains(err.Error(), c.err) || strings.Contains(err.Error(), "wrong") {
			t.Errorf("%s: %v, want %q", c.uri, err, c.err)
		}
	}
}

// A server that says nothing doesn't keep a task waiting.
func TestFTPStalls(t *testing.T) {
	t.Parallel()
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	_, _, err = fetch(t, download.Config{StallTimeout: 50 * time.Millisecond}, fetcher.URI{Value: "ftp://" + silent.Addr().String() + "/x"})
	if err == nil || !strings.Contains(err.Error(), "stalled") {
		t.Errorf("got %v", err)
	}
}

func TestPrograms(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	program := func(name, script string) string {
		path := writeFile(t, filepath.Join(dir, name), []byte("#!/bin/sh\n"+script))
		if err := exec.Command("chmod", "755", path).Run(); err != nil {
			t.Fatal(err)
		}
		return path
	}
	config := download.Config{MaxBytes: 1 << 20, StallTimeout: 2 * time.Second, Programs: map[string]string{
		"good": program("good", `echo "$# $1"; echo fetching >&2`), "bad": program("bad", "echo part; echo first >&2; echo no such bucket >&2; exit 3"),
		"endless": program("endless", "exec cat /dev/zero"), "silent": program("silent", "exec sleep 1000"), "missing": filepath.Join(dir, "missing"),
	}}
	sandbox, log, err := fetch(t, config, fetcher.URI{Value: "good://host/a b;c", OutputFile: "out"})
	if got := tree(t, sandbox); err != nil || got["out"] != "-rw-r--r-- 1 good://host/a b;c\n" || !strings.Contains(log, "good says: fetching") {
		t.Errorf("%v, %v, log %q", got, err, log)
	}
	for scheme, want := range map[string]string{
		"bad": "exit status 3: no such bucket", "endless": "fetcher_max_size", "silent": "stalled", "missing": "not found",
		"other": `the scheme "other" is not one of file, http, https, ftp, ftps, bad, endless, good, missing, silent; operators can add others with fetcher_programs`,
	} {
		if _, _, err := fetch(t, config, fetcher.URI{Value: scheme + "://host/x"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", scheme, err, want)
		}
	}
	for _, bad := range []map[string]string{{"http": "/x"}, {"HDFS": "/x"}, {"a b": "/x"}, {"": "/x"}, {"s3": "x"}} {
		if fetcher.CheckPrograms(bad) == nil {
			t.Errorf("%v is accepted", bad)
		}
	}
}
