package command

import (
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/moby/term"
)

// redrawInterval is the time between redraws, and also the delay before a bar first appears.
const redrawInterval = 100 * time.Millisecond

// progressBar shows a step's progress on one line of a terminal. It's safe for concurrent use.
type progressBar struct {
	label string

	mu sync.Mutex
	// to is nil if there is no terminal, or the step is over.
	to    io.Writer
	drawn time.Time
	width int
}

func newProgressBar(label string) *progressBar {
	b := &progressBar{label: printable(label), drawn: time.Now()}
	if term.IsTerminal(os.Stderr.Fd()) && os.Getenv("TERM") != "dumb" {
		b.to = os.Stderr
	}
	return b
}

// show draws the bar. If the total is 0, it shows only how much is done.
func (b *progressBar) show(done, total int64) {
	const cells = 20
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.to == nil || max(done, total) <= 0 || time.Since(b.drawn) < redrawInterval {
		return
	}
	line := fmt.Sprintf("%.30s %s", b.label, formatSize(done))
	if total > 0 {
		done = min(done, total)
		line = fmt.Sprintf("%.30s [%-*s] %3d%% of %s", b.label, cells, strings.Repeat("=", int(cells*done/total)), 100*done/total, formatSize(total))
	}
	b.drawn, b.width = time.Now(), max(b.width, len(line))
	fmt.Fprintf(b.to, "\r%-*s", b.width, line)
}

// clear erases the bar. Later calls to show do nothing.
func (b *progressBar) clear() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.to != nil && b.width > 0 {
		fmt.Fprint(b.to, "\r"+strings.Repeat(" ", b.width)+"\r")
	}
	b.to = nil
}
