package decisionlog

import (
	"errors"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

func TestFloodWhileTheFileIsBlocked(t *testing.T) {
	t.Parallel()
	var said strings.Builder
	path := t.TempDir() + "/log"
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	l, err := New(&Config{File: path, MaxSize: 3 << 20, Mask: []string{"/input/object/labels/a~1b"}}, sdk.Host{Logger: slog.New(slog.NewTextHandler(&said, nil))})
	if err != nil {
		t.Fatal(err)
	}
	decide := func(principal string, labels object) {
		l.Decided(authorizer.Request{Subject: authorizer.Subject{Principal: principal}, Objects: []authorizer.Object{{Fields: object{"labels": labels}}}},
			authorizer.Answer{Decisions: make([]authorizer.Decision, 1)})
	}
	for range 1000 {
		decide("loud", object{"x": strings.Repeat("x", 50_000)})
	}
	decide("quiet", object{"a/b": "hidden", "c": "shown"})
	decide("large", object{"x": strings.Repeat("x", maxEntry)})
	if err := errors.Join(os.Remove(path), l.Close()); err != nil {
		t.Fatal(err)
	}
	newer, _ := os.ReadFile(path)
	older, _ := os.ReadFile(path + ".1")
	if len(older) == 0 || len(older)+len(newer) > maxOwn+maxEntry || !strings.Contains(said.String(), "dropped=") {
		t.Errorf("the files have %d and %d bytes, and the log says %s", len(older), len(newer), &said)
	}
	for _, want := range []string{`"labels":{"c":"shown"}`, `"erased":["/input/object/labels/a~1b"]`, `"erased":["/input/object/labels"]`} {
		if !strings.Contains(string(newer), want) {
			t.Errorf("no entry has %s", want)
		}
	}
}

// A tenant must not be able to hide what it runs by adding a large label.
func TestLargeEntriesKeepTheirSmallFields(t *testing.T) {
	t.Parallel()
	padding := strings.Repeat("<", maxEntry/6) // JSON needs six bytes for each
	task := object{"user": "root", "host_paths": []any{"/etc"}, "name": padding, "labels": object{"x": padding}}
	entry := string(new(Log).encode("", object{"object": task}, nil))
	for _, want := range []string{`"object":{"host_paths":["/etc"],"user":"root"}`, `"erased":["/input/object/labels","/input/object/name"]`} {
		if !strings.Contains(entry, want) {
			t.Errorf("the entry lacks %s: %.500s", want, entry)
		}
	}
}

func TestMaskWithTypos(t *testing.T) {
	t.Parallel()
	for _, pointer := range []string{"", "input.object", "/input/object/lables", "/input/object/labels/a/b", "/input/subject/claim/email"} {
		if checkMask([]string{pointer}) == nil {
			t.Errorf("%q is accepted", pointer)
		}
	}
}

func TestHugeFieldsAreNotEncoded(t *testing.T) { //nolint:paralleltest // it measures allocations
	padding := strings.Repeat("<", 2<<20)
	task := object{"user": "root", "labels": object{padding: ""}, "volumes": []any{padding}}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	entry := string(new(Log).encode("", object{"object": task}, nil))
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; used > 1<<20 || !strings.Contains(entry, `"object":{"user":"root"}`) {
		t.Errorf("allocated %d bytes for %.500s", used, entry)
	}
}
