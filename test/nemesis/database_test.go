//go:build linux

package nemesis

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// database is Redis on a local volume. It syncs each write to its log before it answers. Each order appends a row to a list, and each
// instance also writes its own ID into the log, every two seconds.
type database struct {
	*game

	// machine is the number of the machine with the volume. It's 0 until the database first runs.
	machine int
	orders  atomic.Int64

	rowsMu sync.Mutex
	// committed has the rows that Redis has confirmed, by their position in the list, from 1.
	committed map[int]string
	// writers lists the instances in the order in which they reported running, without consecutive duplicates.
	writers []string
}

func (d *database) start() {
	d.committed = map[int]string{}
	d.records.HandleFunc("/database/starts", d.noteStart)
	d.records.HandleFunc("/database/runs", d.noteWriter)
	d.members[shop].start("db")
}

// noteStart handles the request in which a new instance reports the size of Redis's log. The instance sends it before Redis opens the log.
func (d *database) noteStart(_ http.ResponseWriter, r *http.Request) {
	d.note("database starts", d.now(), nil)
	d.rowsMu.Lock()
	defer d.rowsMu.Unlock()
	if r.FormValue("bytes") == "0" && len(d.committed) > 0 {
		d.breach(rowsLast, "%s started with an empty volume", r.FormValue("task"))
	}
}

func (d *database) noteWriter(_ http.ResponseWriter, r *http.Request) {
	d.rowsMu.Lock()
	defer d.rowsMu.Unlock()
	d.writers = slices.Compact(append(d.writers, r.FormValue("task")))
	d.checkTurns(d.writers)
}

// checkTurns reports a broken rule if an instance writes again after another instance has started writing.
func (d *database) checkTurns(writers []string) {
	for i, writer := range writers {
		if slices.Contains(writers[:i], writer) {
			d.breach(rowsLast, "%s and %s were writers at the same time", writer, writers[i-1])
			return
		}
	}
}

// order appends a row to the database. The request goes through a front door (an ingress proxy) to the web service.
func (d *database) order(ctx context.Context, door int) error {
	row := fmt.Sprint("row-", d.orders.Add(1))
	answer, err := visit(ctx, http.MethodPost, door, "/cgi-bin/order?"+row)
	if err != nil {
		return err
	}
	var position int
	if _, err := fmt.Sscanf(answer, ":%d", &position); err != nil {
		return fmt.Errorf("the database's answer is %q", answer)
	}
	d.rowsMu.Lock()
	defer d.rowsMu.Unlock()
	if d.committed[position] != "" {
		d.breach(rowsLast, "a new row has taken the position of a committed one")
	}
	d.committed[position] = row
	return nil
}

func (d *database) judge() {}

func (d *database) whole(ctx context.Context, _ time.Duration) error {
	s, err := d.members[shop].status(ctx, "db")
	if err != nil {
		return err
	}
	if s.Serving != 1 || s.Stable == 0 { // `mezzo status` watches a service only after its first deployment
		return fmt.Errorf("the database doesn't serve: %s %s", s.Waiting, s.NotReady)
	}
	if d.machine == 0 {
		d.machine = machineNamed(s.Instances[0].Host)
	}
	return nil
}

// finish compares the database's log with what the clients were told.
func (d *database) finish(ctx context.Context) error {
	d.rowsMu.Lock()
	committed := maps.Clone(d.committed)
	d.rowsMu.Unlock()
	log, err := d.members[shop].mezzo(ctx, "exec", "db", "--", "sh", "-c", "cat /data/appendonlydir/*.incr.aof")
	if err != nil {
		return err
	}
	rows, writers := wordsWith(log, "row-"), slices.Compact(wordsWith(log, "db."))
	if len(writers) == 0 {
		d.breach(rowsLast, "the log names no writer")
	}
	d.checkTurns(writers)
	for _, position := range slices.Sorted(maps.Keys(committed)) {
		if position > len(rows) || rows[position-1] != committed[position] {
			d.breach(rowsLast, "%s was committed at position %d, but the log doesn't have it there", committed[position], position)
			break
		}
	}
	return nil
}

func wordsWith(text, prefix string) []string {
	return slices.DeleteFunc(strings.Fields(text), func(word string) bool { return !strings.HasPrefix(word, prefix) })
}
