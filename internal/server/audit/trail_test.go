package audit

import (
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/mezzo-cluster/mezzo/internal/server"
)

func open(t testing.TB, dir string) *Auditor {
	t.Helper()
	a := Open(dir, MinSize, Daemon{Kind: Master, Name: "here"}, slog.New(slog.DiscardHandler))
	t.Cleanup(func() { _ = a.Close() })
	return a
}

func by(name, action, object string) Entry {
	return Entry{Principal: server.Principal{Name: name}, Action: action, Object: object}
}

func find(t *testing.T, a *Auditor, query string) (result Result, objects []string) {
	t.Helper()
	params, _ := url.ParseQuery(query)
	q, err := ParseQuery(params)
	if err == nil {
		result, err = a.Search(t.Context(), q)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range result.Records {
		objects = append(objects, r.Object)
	}
	return result, objects
}

func TestSearch(t *testing.T) {
	t.Parallel()
	a := open(t, t.TempDir())
	a.Record(t.Context(), by("alice", "KILL", `<"é">`))
	a.Record(t.Context(), by("alice2", "ACCEPT", "denied alice"))
	first, _ := find(t, a, "")
	second := first.Records[1].Time.Format(time.RFC3339Nano)
	a.Record(t.Context(), Entry{Action: "KILL", Object: "c", Denied: "no"})
	for query, want := range map[string][]string{
		"principal=alice": {`<"é">`}, `object=<"é`: {`<"é">`}, "action=kill": {`<"é">`, "c"}, "denied=true": {"c"}, "limit=2": {"denied alice", "c"},
		"since=" + second: {"denied alice", "c"}, "until=" + second: {`<"é">`}, "principal=alice&action=ACCEPT": nil,
	} {
		if result, got := find(t, a, query); !slices.Equal(got, want) || result.More != (query == "limit=2") {
			t.Errorf("%s finds %q, more: %t; want %q", query, got, result.More, want)
		}
	}
	for _, query := range []string{"limit=0", "limit=10001", "since=yesterday", "denied=maybe", "by=alice"} {
		params, _ := url.ParseQuery(query)
		if _, err := ParseQuery(params); err == nil {
			t.Errorf("%s is accepted", query)
		}
	}
}

func TestFloodPushesOutOnlyFloods(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := open(t, dir)
	a.Record(t.Context(), by("quiet", "KILL", "before"))
	const flood = 2 * MinSize / 1000
	for i := range flood {
		a.Record(t.Context(), by("loud", "KILL", fmt.Sprintf("%-900d", i)))
	}
	a.Record(t.Context(), by("quiet", "KILL", "after"))
	result, got := find(t, a, "principal=quiet")
	if !slices.Equal(got, []string{"before", "after"}) || !result.OldestOverflow.After(result.Oldest) {
		t.Errorf("after the flood: %+v", result)
	}
	_, got = find(t, a, "principal=loud&limit=3000") // these records span several files
	for i, object := range got {
		if len(got) != 3000 || strings.TrimSpace(object) != fmt.Sprint(flood-3000+i) {
			t.Fatalf("record %d of %d is %.10s", i, len(got), object)
		}
	}
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) { // old files are deleted in the background
		files, _ := os.ReadDir(filepath.Join(dir, Folder))
		if len(files) == 1+filesEach {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("the files are %v", files)
		}
	}
}

func TestRecordsSurviveACrashInTheMiddleOfALine(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	open(t, dir).Record(t.Context(), by("alice", "KILL", "before"))
	path := filepath.Join(dir, Folder, "records.jsonl")
	text, _ := os.ReadFile(path)
	if err := os.WriteFile(path, slices.Concat(text, make([]byte, 2*maxLine), text[1:40]), 0o600); err != nil {
		t.Fatal(err)
	}
	a := open(t, dir)
	a.Record(t.Context(), by("alice", "KILL", "after"))
	if _, got := find(t, a, ""); !slices.Equal(got, []string{"before", "after"}) {
		t.Errorf("found %q", got)
	}
}

func TestLostRecordsAreCounted(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	obstacle := filepath.Join(dir, Folder)
	if err := os.WriteFile(obstacle, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	a := open(t, dir)
	a.Record(t.Context(), by("alice", "KILL", "lost"))
	a.Record(t.Context(), by("alice", "KILL", "lost"))
	if err := os.Remove(obstacle); err != nil {
		t.Fatal(err)
	}
	a.Record(t.Context(), by("bob", "KILL", "kept"))
	for _, a := range []*Auditor{a, open(t, dir)} {
		if result, got := find(t, a, "principal=alice"); result.Lost != 2 || got != nil {
			t.Errorf("found %+v", result)
		}
	}
}

// Audit files remain after an upgrade, so every future release must be able to read this record.
func TestStoredFormat(t *testing.T) {
	t.Parallel()
	const line = `{"time":"2026-01-02T03:04:05Z","daemon":"agent","daemon_name":"S0","principal":"alice","address":"10.0.0.1:2","action":"A",` +
		`"object":"o","command":"c","decision":"denied","reason":"r","revision":"v","lost_before":1}`
	dir := t.TempDir()
	if err := os.CopyFS(dir, fstest.MapFS{"audit/records-2026-01-02T03-04-05.000.jsonl": {Data: []byte(line)}}); err != nil {
		t.Fatal(err)
	}
	want := Record{time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), Daemon{Agent, "S0"}, "alice", "10.0.0.1:2", "A", "o", "c", Denied, "r", "v", 1}
	if result, _ := find(t, open(t, dir), ""); !slices.Equal(result.Records, []Record{want}) {
		t.Errorf("found %+v", result)
	}
}

func BenchmarkRecord(b *testing.B) {
	a, e := open(b, b.TempDir()), by("web", "ACCEPT", "task web.1 of framework 0f5f3a0e-6d0b-4c57-9d55-3f1c1b0c2a11-0000")
	for b.Loop() {
		a.Record(b.Context(), e)
	}
}
