//go:build linux

package workloads

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

func postgresImage(t *testing.T) string {
	const data = "/var/lib/postgresql/data"
	bin := strings.TrimPrefix(installed(t, "postgres/usr/lib/postgresql/*/bin"), installed(t, "postgres"))
	return push(t, serveRegistry(t)+"/postgres", v1.Config{
		Entrypoint:   []string{"postgres-entrypoint"},
		Cmd:          []string{"postgres"},
		Env:          []string{searchPath + ":" + bin, "PGDATA=" + data, "LANG=C.UTF-8"},
		Volumes:      map[string]struct{}{data: {}},
		ExposedPorts: map[string]struct{}{"5432/tcp": {}},
		StopSignal:   "SIGINT",
	}, append(debian(t, "postgres:x:999:999::/var/lib/postgresql:/bin/bash\n", "postgres:x:999:\n"), packages(t, "postgres"), layerOf(t,
		script(t, "postgres-entrypoint"),
		entry{name: "docker-entrypoint-initdb.d/", mode: 0o755},
		entry{name: "run/postgresql/", mode: 0o3777, owner: 999},
		entry{name: "var/lib/postgresql/", mode: 0o1777, owner: 999},
		entry{name: "var/lib/postgresql/data/", mode: 0o1777, owner: 999},
	))...)
}

const postgresJob = `
variable "release" {}

job "db" {
  task {
    image    = %q
    cpus     = 1
    mem      = 512
    env      = { POSTGRES_PASSWORD = "secret", RELEASE = var.release }
    files    = { "/docker-entrypoint-initdb.d/orders.sql" = "CREATE TABLE orders (id text PRIMARY KEY);" }

    port "sql" { to = 5432 }
    volume "/var/lib/postgresql/data" {
      name = "web_db"
      size = "4GB"
    }
  }
}`

// Each row fills a page of 8 KiB.
const fillArchive = `
CREATE TABLE archive (id int, body text);
ALTER TABLE archive ALTER body SET STORAGE PLAIN;
INSERT INTO archive SELECT n, repeat('x', 8000) FROM generate_series(1, 200000) n;
CHECKPOINT;`

func TestPostgreSQLLosesNoRow(t *testing.T) {
	team, job := startSite(t).member, fmt.Sprintf(postgresJob, postgresImage(t))
	team.run(t, job, "--set", "release=1")
	db := &database{team: team, program: installed(t, "postgres/usr/lib/postgresql/*/bin/psql"), libraries: filepath.Dir(installed(t, "postgres/usr/lib/*/libpq.so.5"))}
	db.query(t, fillArchive)

	// The pooled writer holds its connection open, which keeps PostgreSQL from exiting on SIGTERM. The reconnecting writer
	// finds a new server right away.
	writers := []*writer{db.startWriter(t, "pooled", 0), db.startWriter(t, "reconnecting", 10)}
	for _, step := range []func(){
		func() { team.run(t, job, "--set", "release=2") },
		func() { team.mezzo(t, "job", "stop", "db"); team.mezzo(t, "job", "restart", "db") },
	} {
		awaitProgress(t, writers)
		old := team.task(t, "db")
		step()
		log := team.log(t, old)
		_, end, _ := strings.Cut(log, "listening on IPv4") // skip the entrypoint's temporary server, which doesn't listen on TCP
		contains(t, "the old server's log", end, "received fast shutdown request", "database system is shut down")
		contains(t, "the new server's log", team.log(t, team.task(t, "db")), "database system was shut down at")
	}
	awaitProgress(t, writers)

	for _, w := range writers {
		committed := w.stop()
		stored := strings.Fields(db.query(t, `SELECT id FROM orders ORDER BY id COLLATE "C"`))
		lost := slices.DeleteFunc(slices.Clone(committed), func(id string) bool { _, found := slices.BinarySearch(stored, id); return found })
		if len(lost) > 0 {
			t.Errorf("%d of %d committed rows are lost, such as %s", len(lost), len(committed), lost[0])
		}
	}
	if got := db.query(t, "SELECT count(*), sum(length(body)) FROM archive"); got != "200000|1600000000" {
		t.Errorf("the archive's rows and bytes are %s", got)
	}
}

// database connects to the "db" job, using Debian's psql.
type database struct {
	team               *user
	program, libraries string
}

// psql returns a client that reads statements from its input, and ends at the first error.
func (d *database) psql(ctx context.Context) (*exec.Cmd, error) {
	address, err := d.team.address(ctx, "db")
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, d.program, "--no-psqlrc", "--quiet", "--no-align", "--tuples-only", "--set", "ON_ERROR_STOP=1",
		"postgresql://postgres:secret@"+address+"?connect_timeout=5")
	cmd.Env = []string{"LD_LIBRARY_PATH=" + d.libraries}
	return cmd, nil
}

func (d *database) query(t *testing.T, statements string) string {
	t.Helper()
	cmd, err := d.psql(t.Context())
	must(t, err)
	cmd.Stdin = strings.NewReader(statements)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", statements, err, out)
	}
	return strings.TrimSpace(string(out))
}

// writer inserts rows, and remembers those that the server has confirmed.
type writer struct {
	name   string
	sent   int
	cancel func()
	done   sync.WaitGroup

	mu        sync.Mutex
	committed []string
}

// startWriter starts a client that reconnects each time it has written the given number of rows. If rows is 0, it only
// reconnects after errors.
func (d *database) startWriter(t *testing.T, name string, rows int) *writer {
	ctx, cancel := context.WithCancel(t.Context())
	w := &writer{name: name, cancel: cancel}
	w.done.Go(func() {
		for backoff.Sleep(ctx, 100*time.Millisecond) == nil {
			if cmd, err := d.psql(ctx); err == nil {
				_ = w.write(ctx, cmd, rows) // errors are normal while the server is down
			}
		}
	})
	t.Cleanup(w.done.Wait)
	return w
}

func (w *writer) write(ctx context.Context, psql *exec.Cmd, rows int) error {
	in, err := psql.StdinPipe()
	if err != nil {
		return err
	}
	out, err := psql.StdoutPipe()
	if err != nil {
		return err
	}
	if err := psql.Start(); err != nil {
		return err
	}
	w.insert(ctx, in, bufio.NewScanner(out), rows)
	in.Close()
	return psql.Wait()
}

func (w *writer) insert(ctx context.Context, in io.Writer, answers *bufio.Scanner, rows int) {
	for n := 0; (rows == 0 || n < rows) && backoff.Sleep(ctx, 10*time.Millisecond) == nil; n++ {
		w.sent++
		fmt.Fprintf(in, "INSERT INTO orders VALUES ('%s-%d') RETURNING id;\n", w.name, w.sent)
		if !answers.Scan() {
			return
		}
		w.mu.Lock()
		w.committed = append(w.committed, answers.Text())
		w.mu.Unlock()
	}
}

func (w *writer) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.committed)
}

// stop ends the writer, and returns the committed rows.
func (w *writer) stop() []string {
	w.cancel()
	w.done.Wait()
	return w.committed
}

// awaitProgress waits until each writer has committed more rows.
func awaitProgress(t *testing.T, writers []*writer) {
	t.Helper()
	for _, w := range writers {
		want := w.count() + 20
		cluster.Eventually(t, "the "+w.name+" client writes", func() error {
			if got := w.count(); got < want {
				return fmt.Errorf("%d rows are committed, want %d", got, want)
			}
			return nil
		})
	}
}
