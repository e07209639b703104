package frontdoor

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func tcpSpec(t *testing.T, name string, port int) job.Spec {
	t.Helper()
	s := job.Spec{Name: name, Routes: []job.Route{{TCPPort: port}}, Task: job.Task{Command: "serve", Ports: []job.Port{{Name: "http"}}}}
	must(t, s.Normalize())
	return s
}

// naming starts a server that answers each line with the given name, and returns its port.
func naming(t *testing.T, name string) int {
	t.Helper()
	l := listen(t)
	t.Cleanup(func() { l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go func() {
				defer conn.Close()
				for lines := bufio.NewScanner(conn); lines.Scan(); {
					fmt.Fprintln(conn, name)
				}
			}()
		}
	}()
	return l.Addr().(*net.TCPAddr).Port
}

// connect opens a connection to the proxy's TCP port. The returned function sends a line on that connection,
// and returns the answer, or "" if the connection is closed.
func (p *proxy) connect() func() string {
	conn, err := new(net.Dialer).DialContext(p.t.Context(), "tcp", p.tcp)
	must(p.t, err)
	p.t.Cleanup(func() { conn.Close() }) // runs before the proxy's cleanup, which waits for connections to close
	lines := bufio.NewScanner(conn)
	return func() string {
		fmt.Fprintln(conn, "who")
		lines.Scan()
		return lines.Text()
	}
}

func TestTCPConnectionsOutliveReloads(t *testing.T) {
	t.Parallel()
	s := site{}
	p := startDoor(t, New(s, nil), &job.FrontDoor{HTTPPort: 80, HTTPSPort: 443, TCPPorts: "5432"})
	expect := func(ask func() string, want string) {
		t.Helper()
		if got := ask(); got != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
	expect(p.connect(), "")

	s.deploy("shop", tcpSpec(t, "db", 5432), naming(t, "first"))
	p.reload(New(s, nil))
	idle := p.connect()
	expect(idle, "first")

	t.Log("more changes of HTTP routes than old processes are kept, each with a connection")
	for n := range 6 {
		s.run(t, "blog", fmt.Sprint("web", n), []string{fmt.Sprintf("h%d.test", n)})
		p.reload(New(s, nil))
		expect(p.connect(), "first")
	}
	expect(idle, "first")

	t.Log("the port goes to another job, one of whose instances is dead")
	dead := listen(t)
	dead.Close()
	s.change("shop", "db", func(j *job.Job) []*job.Instance { j.Stopped = true; return nil })
	s.deploy("shop", tcpSpec(t, "next", 5432), naming(t, "second"), dead.Addr().(*net.TCPAddr).Port)
	p.reload(New(s, nil))
	for range 4 {
		expect(p.connect(), "second")
	}
	expect(idle, "first")
}

func TestATCPPortBelongsToOneJob(t *testing.T) {
	t.Parallel()
	s := site{}
	s.install(t)
	s.deploy("shop", tcpSpec(t, "db", 5432), 1)
	submit := func(port int) error {
		return Conflict(Routes(s), "blog", job.Submission{Jobs: []job.Spec{tcpSpec(t, "db", port)}})
	}
	if err := submit(5432); !errors.Is(err, job.ErrConflict) || !strings.Contains(err.Error(), "tcp:5432 belongs to another team") {
		t.Errorf("got %v", err)
	}
	must(t, submit(5433))
	if got := New(s, nil).Status("shop", "db")[0].Problem; !strings.Contains(got, "no front door has the port 5432") {
		t.Errorf("got the problem %q", got)
	}
}
