package logsearch

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/mezzo-cluster/mezzo/internal/container/timemark"
	"github.com/mezzo-cluster/mezzo/internal/encoding/logblock"
)

var epoch = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

func at(second int) time.Time { return epoch.Add(time.Duration(second) * time.Second) }

type line struct {
	second int
	text   string
}

type fataler interface{ Fatal(args ...any) }

// save writes an output file and its marks.
func save(t fataler, path string, lines ...line) {
	var text, marks []byte
	for n, l := range lines {
		if mark := (timemark.Mark{Offset: int64(len(text)), Time: at(l.second)}).Encode(); n == 0 || l.second != lines[n-1].second {
			marks = append(marks, mark[:]...)
		}
		text = append(text, l.text...)
	}
	folder, name := filepath.Split(path)
	if err := errors.Join(os.WriteFile(path, text, 0o600), os.WriteFile(folder+timemark.FileOf(name), marks, 0o600)); err != nil {
		t.Fatal(err)
	}
}

func newSearch(t fataler, params url.Values) *Search {
	q, err := Parse(params)
	if err != nil {
		t.Fatal(err)
	}
	return &Search{Query: q, Turn: func() error { return nil }, Hold: func(int64) error { return nil }}
}

// find merges some streams, and returns each line after its second.
func find(t fataler, params url.Values, paths ...string) string {
	s := newSearch(t, params)
	var sources []logblock.Source
	for _, path := range paths {
		source, _ := s.Source(path, logblock.Origin{Task: path})
		sources = append(sources, source)
	}
	var out strings.Builder
	for b := range logblock.Merge(sources) {
		for part := range strings.Lines(string(b.Text)) {
			switch {
			case out.Len() > 0 && !strings.HasSuffix(out.String(), "\n"):
			case b.Untimed:
				out.WriteString("? ")
			default:
				fmt.Fprint(&out, int(b.Time.Sub(epoch).Seconds()), " ")
			}
			out.WriteString(part)
		}
	}
	if s.Err != nil {
		t.Fatal(s.Err)
	}
	return out.String()
}

// The model holds all lines in memory. The clock may jump back, and lines may be longer than a page.
func TestSearchAgreesWithAModel(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "stdout")
	rapid.Check(t, func(t *rapid.T) {
		lines := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) line {
			padding := rapid.SampledFrom([]int{0, 0, 0, 7, 30_000, pageSize - 3, 3 * pageSize}).Draw(t, "padding")
			word := rapid.SampledFrom([]string{"", "error", "fine", "\x00\xff"}).Draw(t, "word")
			return line{rapid.IntRange(0, 9).Draw(t, "second"), strings.Repeat("-", padding) + word + "\n"}
		}), 0, 12).Draw(t, "lines")
		if len(lines) > 0 && rapid.Bool().Draw(t, "unfinished") {
			lines[len(lines)-1].text = "error without an end"
		}
		save(t, path, lines...)
		number := func(name string, low, high int) int { return rapid.IntRange(low, high).Draw(t, name) }
		since, until := number("since", 0, 5), number("until", 4, 9)
		before, after, last := number("before", 0, 3), number("after", 0, 3), number("last", -1, 5)
		pattern := rapid.SampledFrom([]string{"", "error", "(?i)ERROR|fine", `\x00`}).Draw(t, "pattern")
		params := url.Values{
			"since": {at(since).Format(time.RFC3339)}, "until": {at(until).Format(time.RFC3339)}, "grep": {pattern},
			"before": {strconv.Itoa(before)}, "after": {strconv.Itoa(after)},
		}

		if rapid.Bool().Draw(t, "no window") {
			since, until = 0, 9
			params.Del("since")
			params.Del("until")
		}
		for len(lines) > 0 && (lines[0].second < since || lines[0].second > until) {
			lines = lines[1:] // matches before the window bring no context
		}
		var want []string
		for n, l := range lines {
			near := false
			for _, other := range lines[max(0, n-after):min(len(lines), n+before+1)] {
				near = near || regexp.MustCompile(pattern).MatchString(other.text)
			}
			if near && l.second >= since && l.second <= until {
				want = append(want, fmt.Sprint(l.second, " ", l.text))
			}
		}
		if last >= 0 {
			params.Set("lines", strconv.Itoa(last))
			want = want[max(0, len(want)-last):]
		}
		if got, want := find(t, params, path), strings.Join(want, ""); got != want {
			short := regexp.MustCompile("-{9,}")
			t.Fatalf("got %q, want %q", short.ReplaceAllString(got, "…"), short.ReplaceAllString(want, "…"))
		}
	})
}

func TestRotatedFilesAndStreamsAreMerged(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	save(t, dir+"/stdout.2", line{1, "a\n"})
	save(t, dir+"/stdout.1", line{3, "c\n"}, line{5, "e\n"})
	save(t, dir+"/stdout", line{6, "f\n"})
	save(t, dir+"/stderr", line{2, "b\n"}, line{4, "d\n"})
	if got, want := find(t, nil, dir+"/stdout", dir+"/stderr", dir+"/missing"), "1 a\n2 b\n3 c\n4 d\n5 e\n6 f\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got, want := find(t, url.Values{"lines": {"2"}}, dir+"/stdout"), "5 e\n6 f\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLinesWithoutTimesAreKept(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "stdout")
	if err := os.WriteFile(path, []byte("old\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	window := url.Values{"since": {at(1).Format(time.RFC3339)}, "until": {at(2).Format(time.RFC3339)}}
	if got := find(t, window, path); got != "? old\n" {
		t.Errorf("got %q, want the line, without a time", got)
	}
	if got := find(t, url.Values{"since": {time.Now().Add(time.Hour).Format(time.RFC3339)}}, path); got != "" {
		t.Errorf("got %q from a file that was last written before the window", got)
	}
}

// A task can write to the file with its marks.
func TestForgedMarksLoseNoLine(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	const text = "one\ntwo\nthree\n"
	save(t, dir+"/stdout", line{1, text})
	rapid.Check(t, func(t *rapid.T) {
		var marks []byte
		for _, offset := range rapid.SliceOf(rapid.OneOf(rapid.Int64(), rapid.Int64Range(-2, 20))).Draw(t, "offsets") {
			mark := timemark.Mark{Offset: offset, Time: at(1)}.Encode()
			marks = append(marks, mark[:]...)
		}
		if err := os.WriteFile(dir+"/"+timemark.FileOf("stdout"), append(marks, "rest"...), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := regexp.MustCompile(`[1?] `).ReplaceAllString(find(t, nil, dir+"/stdout"), ""); got != text {
			t.Fatalf("got %q, want %q", got, text)
		}
	})
}

func TestFailedTurnEndsTheSearch(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "stdout")
	save(t, path, line{1, strings.Repeat("a line\n", pageSize)})
	s := newSearch(t, nil)
	source, _ := s.Source(path, logblock.Origin{})
	blocks, shed := 0, errors.New("shed")
	for range source.Blocks {
		blocks++
		s.Turn = func() error { return shed }
	}
	if blocks != 1 || !errors.Is(s.Err, shed) {
		t.Errorf("got %d blocks and the error %v, want one block and the turn's error", blocks, s.Err)
	}
}

func TestWorkGrowsWithWhatIsAsked(t *testing.T) {
	t.Parallel()
	const pages = 64
	path := filepath.Join(t.TempDir(), "stdout")
	for query, c := range map[string]struct {
		line  string
		reads int
	}{"grep=x": {"x", 4 * pages}, "grep=x&after=100000": {"xxxxxxx\n", 5 * pages}, "lines=3": {"x\n", 20}} {
		save(t, path, line{1, strings.Repeat(c.line, pages*pageSize/len(c.line))})
		params, _ := url.ParseQuery(query)
		s, reads := newSearch(t, params), 0
		s.Turn = func() error { reads++; return nil }
		source, _ := s.Source(path, logblock.Origin{})
		if blocks := len(slices.Collect(source.Blocks)); blocks == 0 || reads > c.reads {
			t.Errorf("%s takes %d reads for %d blocks, want at most %d", query, reads, blocks, c.reads)
		}
	}
}

func TestBadQueries(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{
		"grep=(":                            "missing closing )",
		"grep=.{900}.{900}.{900}":           "costs too much",
		"grep=" + strings.Repeat("a", 1001): "more than 1000 bytes",
		"after=-1":                          "after must be a number",
		"since=yesterday":                   "since must be a time",
	} {
		params, _ := url.ParseQuery(query)
		if _, err := Parse(params); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.40s: got %v, want %q", query, err, want)
		}
	}
}
