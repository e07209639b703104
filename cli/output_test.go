package cli

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/jedib0t/go-pretty/v6/text"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

func TestEscape(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"plain text": "plain text", "Größe 東京 🚀": "Größe 東京 🚀",
		"\x1b[2J\x1b[H": `\x1b[2J\x1b[H`, "a\nweb  RUNNING": `a\nweb  RUNNING`, "bell\a\r\x7f": `bell\a\r\x7f`,
		"\u009b2J": `\u009b2J`, "left\u202etfel": `left\u202etfel`, "bad\xff\x9b": `bad\xff\x9b`, "\ufffd": "\ufffd", "a\u2028b": `a\u2028b`,
	} {
		if got := Escape(in); got != want {
			t.Errorf("%q is printed as %q, want %q", in, got, want)
		}
	}
	if got := escapeLines("one\n\ttwo\x1b \\t"); got != "one\n\ttwo\\x1b \\t" {
		t.Errorf("%q", got)
	}
}

func hostileTasks(t *rapid.T) []*mesos.Task {
	var tasks []*mesos.Task
	for _, name := range rapid.SliceOfN(rapid.String(), 1, 5).Draw(t, "names") {
		tasks = append(tasks, &mesos.Task{
			TaskId: &mesos.TaskID{Value: proto.String("task-of-a-tenant-" + name)}, Name: &name, State: mesos.TaskState_TASK_FAILED.Enum(),
			AgentId:  &mesos.AgentID{Value: proto.String("4ac93ecb-78dc-4c99-ab9d-79a48d28cd5a-S0")},
			Statuses: []*mesos.TaskStatus{{Message: proto.String(strings.Repeat(name+" ", 50))}},
		})
	}
	return tasks
}

// Whatever tasks are called, each has one line of valid text, and the table keeps its width.
func TestTableOfHostileNames(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		tasks := hostileTasks(t)
		r := psRows(tasks, nil, true)
		for _, wide := range []bool{false, true} {
			lines := strings.Split(strings.TrimSuffix(r.table(wide), "\n"), "\n")
			if len(lines) != len(tasks)+1 {
				t.Fatalf("%d lines for %d tasks:\n%q", len(lines), len(tasks), lines)
			}
			for _, l := range lines {
				if !utf8.ValidString(l) || strings.ContainsFunc(l, invisible) {
					t.Fatalf("not to be printed: %q", l)
				}
				// An id is never cut, however its characters are written.
				if w := text.StringWidthWithoutEscSequences(l); !wide && w > tableWidth+len(r.Cells[0][0])*10 {
					t.Fatalf("%d columns: %q", w, l)
				}
			}
		}
	})
}

func TestTableFits(t *testing.T) {
	t.Parallel()
	r := Rows{
		Header: []string{"id", "name", "message", "secret"}, cut: []string{"name", "message"}, Details: 1, Notes: []string{"a note\x1b"},
		Cells: [][]string{{"an-id-that-stays", strings.Repeat("東京", 40), strings.Repeat("m", 200), "whole-id"}, {"b", "short", "", "other"}},
	}
	lines := strings.Split(r.table(false), "\n")
	if len(lines) != 5 || lines[3] != `a note\x1b` || !strings.HasPrefix(lines[0], "ID") || strings.Contains(lines[0], "SECRET") {
		t.Errorf("%q", lines)
	}
	if w := text.StringWidthWithoutEscSequences(lines[1]); w > tableWidth || w < tableWidth-2 {
		t.Errorf("%d columns: %s", w, lines[1])
	}
	if !strings.Contains(lines[1], "京…") && !strings.Contains(lines[1], "東…") || !strings.HasPrefix(lines[1], "an-id-that-stays") {
		t.Errorf("%s", lines[1])
	}
	if wide := r.table(true); !strings.Contains(wide, "whole-id") || strings.Contains(wide, "…") {
		t.Errorf("%s", wide)
	}
}

func TestExplanationsWrap(t *testing.T) {
	t.Parallel()
	sentence := strings.TrimSpace(strings.Repeat("a reason with many words ", 10))
	var e explanation
	if err := json.Unmarshal([]byte(`{"reasons": [{"code": "quota_limit", "role": "eng/web", "text": "`+sentence+`"}]}`), &e); err != nil {
		t.Fatal(err)
	}
	table := explainRows(e).table(false)
	for line := range strings.Lines(table) {
		if len(line) > tableWidth+1 {
			t.Errorf("too wide: %s", line)
		}
	}
	if !strings.HasSuffix(strings.Join(strings.Fields(table), " "), sentence) {
		t.Errorf("words are missing:\n%s", table)
	}
}

func TestShortIDs(t *testing.T) {
	t.Parallel()
	const master, other = "4ac93ecb-78dc-4c99-ab9d-79a48d28cd5a", "4ac93ecb-78dc-4c99-ab9d-79a48d28cd5b"
	got := shortIDs([]string{
		"web", "batch-2026-12-17-0001", "batch-2026-12-17-0002", "run-3f2a9c41-77e1", "run-3f2a9c41-77e1", "größere-aufgabe",
		master + "-S0", master + "-S1", master + "-0000", other + "-0000", "",
		" shop", "db           x", "api\u3164", "$(id)",
	})
	for id, want := range map[string]string{
		"web": "web", "batch-2026-12-17-0001": "batch-2026-12-17-0001", "run-3f2a9c41-77e1": "run-3f2a9c41", "größere-aufgabe": "größere-au",
		master + "-S0": "S0", master + "-S1": "S1", master + "-0000": "a-0000", other + "-0000": "b-0000", "": "",
		" shop": "' shop'", "db           x": "'db          '", "api\u3164": "'api\u3164'", "$(id)": "'$(id)'",
	} {
		if got[id] != want {
			t.Errorf("%q is shortened to %q, want %q", id, got[id], want)
		}
	}
}

// A tenant's long name doesn't make the other rows just as wide.
func TestTableWithALongCell(t *testing.T) {
	t.Parallel()
	name := strings.Repeat("x", 1<<20)
	r := Rows{Header: []string{"id", "name", "state"}, cut: []string{"name"}, Cells: [][]string{{strings.Repeat("i", tableWidth), name, "RUNNING"}}}
	for range 100 {
		r.Cells = append(r.Cells, []string{"id", "name", "RUNNING"})
	}
	for _, wide := range []bool{false, true} {
		if table := r.table(wide); len(table) > 2*len(name) || !strings.Contains(table, name+"  RUNNING") {
			t.Errorf("wide = %v: the table has %d bytes", wide, len(table))
		}
	}
}

// The output is the same wherever the network splits it, and has no control sequences except harmless ones.
func TestEscaper(t *testing.T) {
	t.Parallel()
	through := func(pieces ...string) string {
		var b strings.Builder
		e := &escaper{to: &b}
		for _, piece := range pieces {
			_, _ = e.Write([]byte(piece))
		}
		_ = e.flush()
		return b.String()
	}
	const pretty = "\x1b[1;31m東京\x1b[0m\x1b[K\t50%\r100%\n"
	if got := through(pretty + "\x1b]52;c;cm0=\a\x1b["); got != pretty+`\x1b]52;c;cm0=\a\x1b[` {
		t.Errorf("%q", got)
	}
	rapid.Check(t, func(t *rapid.T) {
		pieces := rapid.SliceOf(rapid.SampledFrom([]string{"\x1b", "[", "]", "31", "m", "n", "\xe6", "\x9d", "\xb1", "\xc2", "\x9b"})).Draw(t, "pieces")
		got := through(pieces...)
		if whole := through(strings.Join(pieces, "")); got != whole {
			t.Fatalf("in pieces: %q, whole: %q", got, whole)
		}
		if rest := harmless().ReplaceAllString(got, ""); rest != Escape(rest) {
			t.Fatalf("unsafe output %q", got)
		}
	})
}
