//go:build linux && !cgroups2

package linux_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ulikunitz/xz"
	"golang.org/x/sys/unix"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/fetcher"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

// writeFor writes a file into the rig's folder.
func (r *rig) writeFor(name, content string, mode os.FileMode) string {
	r.t.Helper()
	name = filepath.Join(r.folder, name)
	if err := os.WriteFile(name, []byte(content), mode); err != nil {
		r.t.Fatal(err)
	}
	return name
}

// leaveOpen returns a descriptor that new processes inherit, like one that the agent got from whoever started it.
func leaveOpen(t *testing.T, path string) int {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	const unused = 200 // by mezzo-fetch
	fd, err := unix.FcntlInt(f.Fd(), unix.F_DUPFD, unused)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	return fd
}

// mezzo-fetch has the rights of the task's user, and sees only the files that the task sees.
func TestFetchingIsConfined(t *testing.T) {
	t.Parallel()
	inherited := leaveOpen(t, "/")
	r := newRig(t)
	hidden := r.shell("hidden", "sleep 300")
	hidden.User = "nobody"
	hidden.Command.Value = "echo secret >password; sleep 300"
	r.c.Launch(context.Background(), hidden)
	started := want[containerizer.Started](r, hidden.ID)
	other := filepath.Join(r.sandbox(hidden.ID), "password")
	until(t, "the other task's file", func() bool { b, _ := os.ReadFile(other); return len(b) > 0 })
	command := descendants(t, started.Pid)[1]

	for name, c := range map[string]struct{ uri, says string }{
		"for all":                   {r.writeFor("open", "x", 0o644), ""},
		"for root":                  {r.writeFor("closed", "x", 0o600), "permission denied"},
		"another task's sandbox":    {other, "no such file"},
		"by another task's process": {"/proc/" + strconv.Itoa(started.Pid) + "/cwd/password", "no such file"},
		"by an inherited folder":    {fmt.Sprintf("/proc/self/fd/%d/proc/%d/cwd/password", inherited, command), "no such file"},
		"the fetcher's own memory":  {"/proc/self/environ", "permission denied"},
		"the list of locks":         {"/proc/locks", "not a regular file"},
		"a device":                  {"/dev/zero", "not a regular file"},
	} {
		spec := r.shell(strings.ReplaceAll(name, " ", "-"), "stat -c '%U %G' "+filepath.Base(c.uri))
		spec.User, spec.URIs = "nobody", []containerizer.URI{{Value: c.uri}}
		if c.says == "" {
			if _, stdout, stderr := r.runToEnd(spec); stdout != "nobody nogroup\n" {
				t.Errorf("%s: %q, %q", name, stdout, stderr)
			}
			continue
		}
		r.c.Launch(context.Background(), spec)
		failed := want[containerizer.Failed](r, spec.ID)
		if failed.Reason != containerizer.FetchFailed || !strings.Contains(failed.Message, c.says) || !strings.Contains(failed.Message, c.uri) {
			t.Errorf("%s: %+v", name, failed)
		}
		want[containerizer.Cleaned](r, spec.ID)
	}
}

// A URI can replace stdout or stderr. The command must not write to the old file, which has no name, so no disk quota would count it.
func TestFetchedOutputFiles(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	spec := r.shell("replaced", "echo out; echo err >&2")
	spec.User = "nobody"
	for _, name := range []string{"stdout", "stderr"} {
		spec.URIs = append(spec.URIs, containerizer.URI{Value: r.writeFor(name, "fetched\n", 0o644)})
	}
	if _, stdout, stderr := r.runToEnd(spec); stdout != "fetched\nout\n" || stderr != "fetched\nerr\n" {
		t.Errorf("stdout has %q, and stderr %q", stdout, stderr)
	}
}

// memoryBomb returns a small archive whose header demands a dictionary of 3 GiB.
func memoryBomb(t *testing.T) string {
	t.Helper()
	var packed bytes.Buffer
	w, err := xz.NewWriter(&packed)
	if err == nil {
		_, err = w.Write([]byte("content"))
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	// The block's header follows the stream's 12 bytes: its size, flags, the filter 0x21 with 1 byte of properties, which is
	// the dictionary's size, padding, and a checksum.
	b := packed.Bytes()
	header := b[12 : 12+4*(int(b[12])+1)]
	if header[2] != 0x21 || header[3] != 1 {
		t.Fatalf("the block's header is % x", header)
	}
	header[4] = 39
	sum := len(header) - 4
	binary.LittleEndian.PutUint32(header[sum:], crc32.ChecksumIEEE(header[:sum]))
	return string(b)
}

// An archive that needs gigabytes of memory makes only its own launch fail, with an error that says why.
func TestMemoryBomb(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	spec := r.shell("bomb", "true")
	spec.User = "nobody"
	spec.URIs = []containerizer.URI{{Value: r.writeFor("bomb.tar.xz", memoryBomb(t), 0o644), Extract: true}}
	r.c.Launch(context.Background(), spec)
	if failed := want[containerizer.Failed](r, spec.ID); !strings.Contains(failed.Message, "needs more than 256 MiB of memory") {
		t.Errorf("%+v", failed)
	}
	want[containerizer.Cleaned](r, spec.ID)
	if log := r.read(spec.ID, "stderr"); strings.Contains(log, "goroutine") {
		t.Errorf("the task's log has a trace: %s", log)
	}
}

// slowServer never answers. It reports when it gets a request, and when the client has gone.
func slowServer(t *testing.T) (url string, asked, gone chan struct{}) {
	t.Helper()
	asked, gone = make(chan struct{}), make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, q *http.Request) {
		close(asked)
		<-q.Context().Done()
		close(gone)
	}))
	t.Cleanup(server.Close)
	return server.URL + "/x", asked, gone
}

func awaitGone(t *testing.T, gone chan struct{}) {
	t.Helper()
	select {
	case <-gone:
	case <-time.After(20 * time.Second):
		t.Fatal("the download goes on")
	}
}

// Fetching ends when the container is destroyed, and when the agent stops.
func TestFetchingEnds(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*rig, string){
		"destroyed": func(r *rig, id string) { r.c.Destroy(context.Background(), id) },
		"stopped":   func(r *rig, _ string) { r.restart() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t)
			url, asked, gone := slowServer(t)
			spec := r.shell("slow", "true")
			spec.URIs = []containerizer.URI{{Value: url}}
			r.c.Launch(context.Background(), spec)
			<-asked
			end(r, spec.ID)
			awaitGone(t, gone)
			want[containerizer.Failed](r, spec.ID)
			want[containerizer.Cleaned](r, spec.ID)
		})
	}
}

// An agent that is killed can't end mezzo-fetch, which then ends by itself.
func TestFetchingWithoutAgent(t *testing.T) {
	t.Parallel()
	url, asked, gone := slowServer(t)
	program := exec.Command(fetchPath)
	in, err := program.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	program.ExtraFiles = []*os.File{os.Stderr}
	if err := program.Start(); err != nil {
		t.Fatal(err)
	}
	job := fetcher.Job{URIs: []fetcher.URI{{Value: url}}, Sandbox: t.TempDir()}
	if err := json.NewEncoder(in).Encode(job); err != nil {
		t.Fatal(err)
	}
	<-asked
	if err := in.Close(); err != nil {
		t.Fatal(err)
	}
	awaitGone(t, gone)
	_ = program.Wait() // how it ended doesn't matter
}

// A principal's tasks fetch a few at a time, whatever their frameworks, and keep no others waiting.
func TestFetchesAtOnce(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	asked := make(chan string, 100)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, q *http.Request) {
		asked <- q.URL.Path
		<-q.Context().Done()
	}))
	t.Cleanup(server.Close)
	mem, err := resource.Parse("mem:32", "*")
	if err != nil {
		t.Fatal(err)
	}
	launch := func(principal, id string) {
		spec := r.shell(id, "true")
		spec.Principal, spec.Framework, spec.URIs = principal, id, []containerizer.URI{{Value: server.URL + "/" + principal}}
		spec.Resources = mem
		r.c.Launch(context.Background(), spec)
	}
	const most = 4
	for i := range 2 * most {
		launch("greedy", "greedy-"+strconv.Itoa(i))
	}
	for range most {
		<-asked
	}
	launch("other", "other")
	if next := <-asked; next != "/other" {
		t.Errorf("%s got a fifth turn", next)
	}
	select {
	case next := <-asked:
		t.Errorf("%s got a fifth turn", next)
	case <-time.After(200 * time.Millisecond):
	}
	r.c.Destroy(context.Background(), "other")
	for i := range 2 * most { // those that wait, too
		r.c.Destroy(context.Background(), "greedy-"+strconv.Itoa(i))
	}
}
