//go:build linux

package nemesis

import (
	"fmt"
	"html"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// timeline records everything that happens in a test run. It groups events into lanes, which are the rows of its SVG chart:
// one for each kind of request, and one for each machine's faults. It's safe for concurrent use.
type timeline struct {
	began time.Time

	mu    sync.Mutex
	lanes map[string][]event
}

// period is a span of time. Both ends are measured from the start of the test run.
type period struct{ from, to time.Duration }

func (p period) overlap(other period) time.Duration {
	return min(p.to, other.to) - max(p.from, other.from)
}

// event is a request, a fault or a broken rule.
type event struct {
	period

	// problem is empty for a request that has succeeded.
	problem string
	// labeled is set if the picture always shows the event's problem. Otherwise, the problem appears only on hover.
	labeled bool
}

func (l *timeline) now() time.Duration { return time.Since(l.began) }

// clock returns the time of day, as in the daemons' logs.
func (l *timeline) clock(at time.Duration) string { return l.began.Add(at).Format("15:04:05.0") }

func (l *timeline) add(lane string, e event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lanes[lane] = append(l.lanes[lane], e)
}

// note adds a request that ends now.
func (l *timeline) note(lane string, from time.Duration, err error) {
	e := event{period: period{from, l.now()}}
	if err != nil {
		e.problem = err.Error()
	}
	l.add(lane, e)
}

// events returns a lane's events so far. The caller must not change them.
func (l *timeline) events(lane string) []event {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lanes[lane]
}

// succeeded returns an error unless each lane has a successful request that began at or after the given time.
func (l *timeline) succeeded(since time.Duration, lanes ...string) error {
	for _, lane := range lanes {
		events := l.events(lane)
		if len(events) == 0 {
			return fmt.Errorf("%s: nothing has happened", lane)
		}
		if !slices.ContainsFunc(events, func(e event) bool { return e.from >= since && e.problem == "" }) {
			last := events[len(events)-1]
			return fmt.Errorf("%s: no success; the last attempt was at %s %s", lane, l.clock(last.from), last.problem)
		}
	}
	return nil
}

// The picture's dimensions, in pixels.
const (
	labelWidth  = 170
	laneHeight  = 20
	secondWidth = 8
)

func xOf(at time.Duration) float64 { return labelWidth + at.Seconds()*secondWidth }

// picture draws the timeline as SVG.
func (l *timeline) picture(title string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	var svg strings.Builder
	end, height := l.now(), (len(l.lanes)+3)*laneHeight
	fmt.Fprintf(&svg, `<svg xmlns="http://www.w3.org/2000/svg" width="%.0f" height="%d" font-family="sans-serif" font-size="12">`, xOf(end)+labelWidth, height)
	fmt.Fprintf(&svg, `<rect width="100%%" height="100%%" fill="white"/><text x="4" y="14" font-weight="bold">%s</text>`+"\n", html.EscapeString(title))
	for at := time.Duration(0); at < end; at += 10 * time.Second {
		fmt.Fprintf(&svg, `<path d="M%.0f 24V%d" stroke="gainsboro"/><text x="%.0[1]f" y="34">%[3]s</text>`+"\n", xOf(at), height, l.clock(at))
	}
	for i, lane := range slices.Sorted(maps.Keys(l.lanes)) {
		y := (i + 2) * laneHeight
		fmt.Fprintf(&svg, `<text x="4" y="%d">%s</text>`+"\n", y+12, html.EscapeString(lane))
		for _, e := range l.lanes[lane] {
			svg.WriteString(l.draw(e, y))
		}
	}
	return svg.String() + "</svg>\n"
}

func (l *timeline) draw(e event, y int) string {
	box := fmt.Sprintf(`<rect x="%.1f" y="%d" width="%.1f" height="16"`, xOf(e.from), y, max(2, xOf(e.to)-xOf(e.from)))
	if e.problem == "" {
		return box + ` fill="seagreen"/>` + "\n"
	}
	text := html.EscapeString(fmt.Sprintf("%.300q", e.problem))
	tip := fmt.Sprintf("<title>%s %s</title></rect>", l.clock(e.from), text)
	if !e.labeled {
		return box + ` fill="crimson">` + tip + "\n"
	}
	return fmt.Sprintf(`%s fill="orange" stroke="white">%s<text x="%.1f" y="%d">%s</text>`+"\n", box, tip, xOf(e.from)+2, y+12, html.EscapeString(e.problem))
}
