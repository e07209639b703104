package replica_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

func must(t rapid.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t rapid.TB, dir string) *replica.Replica {
	t.Helper()
	r, err := replica.Open(dir)
	must(t, err)
	return r
}

func key(name string) document.Key { return document.Key{Owner: "test", Name: name} }

func version(name string, n uint64, data string) document.Document {
	return document.Document{Key: key(name), Version: n, Audience: document.Cluster, Data: []byte(data)}
}

func put(all ...document.Document) document.Update { return document.Update{Put: all} }

func everything(document.Key) bool { return true }

// view is what a reader knows after some updates.
type view map[document.Key]document.Document

func (v view) apply(u document.Update) {
	if u.Complete {
		clear(v)
	}
	for _, k := range u.Removed {
		delete(v, k)
	}
	for _, d := range u.Put {
		v[d.Key] = d
	}
}

func anyUpdate(t *rapid.T) document.Update {
	u := document.Update{Complete: rapid.Bool().Draw(t, "complete")}
	for _, name := range []string{"a", "b", "hidden"} {
		switch n := rapid.Uint64Range(0, 4).Draw(t, name); {
		case n == 0 && !u.Complete:
			u.Removed = append(u.Removed, key(name))
		case n > 1:
			u.Put = append(u.Put, version(name, n, rapid.SampledFrom([]string{"x", "y"}).Draw(t, "data")))
		}
	}
	return u
}

// A reader ends up with exactly the matching documents, even if it skips updates or versions go backward.
func TestReadersCatchUp(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		r, want, got, mark := open(t, ""), view{}, view{}, replica.Mark(0)
		for range rapid.IntRange(1, 20).Draw(t, "updates") {
			u := anyUpdate(t)
			must(t, r.Apply(u))
			want.apply(u)
			delete(want, key("hidden"))
			if rapid.Bool().Draw(t, "reads") {
				u, mark, _ = r.Since(mark, func(k document.Key) bool { return k.Name != "hidden" })
				if got.apply(u); !reflect.DeepEqual(got, want) {
					t.Fatalf("the reader has %v, want %v", got, want)
				}
			}
		}
	})
}

func TestReadersGetOnlyChanges(t *testing.T) {
	t.Parallel()
	r := open(t, "")
	must(t, r.Apply(put(version("a", 1, "x"), version("b", 1, "x"))))
	_, mark, _ := r.Since(0, everything)
	must(t, r.Apply(document.Update{Complete: true, Put: []document.Document{version("a", 1, "x"), version("b", 2, "y")}}))
	if u, _, _ := r.Since(mark, everything); !reflect.DeepEqual(u, put(version("b", 2, "y"))) {
		t.Errorf("got %+v", u)
	}
}

func TestReaderFarBehindGetsEverything(t *testing.T) {
	t.Parallel()
	r := open(t, "")
	must(t, r.Apply(put(version("removed", 1, ""))))
	_, mark, _ := r.Since(0, everything)
	must(t, r.Apply(document.Update{Removed: []document.Key{key("removed")}}))
	for n := range uint64(10_000) {
		must(t, r.Apply(put(version("busy", n+2, ""))))
	}
	if u, _, _ := r.Since(mark, everything); !u.Complete || len(u.Put) != 1 || u.Put[0].Version != 10_001 {
		t.Errorf("got %+v", u)
	}
}

func TestWatch(t *testing.T) {
	t.Parallel()
	r, got, done := open(t, ""), view{}, errors.New("done")
	err := r.Watch(t.Context(), everything, func(u document.Update) error {
		if got.apply(u); got[key("a")].Version == 3 {
			return done
		}
		return r.Apply(put(version("a", got[key("a")].Version+1, "")))
	})
	if !errors.Is(err, done) {
		t.Errorf("got %v with %v", err, got)
	}
	ctx, cancel := context.WithCancel(t.Context())
	if err := r.Watch(ctx, everything, func(document.Update) error { cancel(); return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("after the context has ended: %v", err)
	}
}

func TestCopySurvivesRestart(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "documents")
	r := open(t, dir)
	must(t, r.Apply(put(version("A", 1, "upper"), version("a", 1, "lower"), version("x/y", 1, "removed"))))
	must(t, r.Apply(document.Update{Put: []document.Document{version("a", 2, "new")}, Removed: []document.Key{key("x/y")}}))
	must(t, os.WriteFile(filepath.Join(dir, "next"), []byte("{cut off"), 0o600)) // as after a crash
	if got := open(t, dir).All(); !reflect.DeepEqual(got, []document.Document{version("A", 1, "upper"), version("a", 2, "new")}) {
		t.Errorf("got %v", got)
	}
	if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the folder is %v, %v", info, err)
	}
	damaged := filepath.Join(dir, "damaged.json")
	must(t, os.WriteFile(damaged, []byte("{"), 0o600))
	if _, err := replica.Open(dir); !strings.Contains(fmt.Sprint(err), "delete "+damaged) {
		t.Errorf("with a damaged file: %v", err)
	}
}

func TestReadersGetUpdatesIfTheDiskFails(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "documents")
	r := open(t, dir)
	must(t, os.WriteFile(dir, nil, 0o600))
	if err := r.Apply(put(version("a", 1, "x"))); err == nil || r.Get(key("a")).Version != 1 {
		t.Errorf("got %v, and the document is %v", err, r.Get(key("a")))
	}
}

func TestWriteNeedsAWriter(t *testing.T) {
	t.Parallel()
	if _, err := open(t, "").Write(t.Context(), document.Change{Key: key("a")}); !errors.Is(err, replica.ErrNoLeader) {
		t.Errorf("got %v", err)
	}
}

func TestDecode(t *testing.T) {
	t.Parallel()
	r := open(t, "")
	decoded := replica.Decode[[]int](r, key("a"))
	if value, err := decoded.Get(); value != nil || err != nil {
		t.Errorf("a missing document is %v, %v", value, err)
	}
	for _, c := range []struct{ data, want string }{{"[1]", "[1] true"}, {`[2,"x"]`, "[] false"}, {"[3]", "[3] true"}} {
		must(t, r.Apply(put(version("a", 1, c.data)))) // a restore can change the data and keep the version
		if value, err := decoded.Get(); fmt.Sprint(value, err == nil) != c.want {
			t.Errorf("%s is %v, %v", c.data, value, err)
		}
	}
}
