//go:build linux

package jobs

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// victim is a scheduler under attack.
type victim struct {
	*testing.T
	*cluster.Jobs

	dns string
}

// attack runs each attack against a new scheduler. None may take too much memory, or keep others out.
func attack(t *testing.T, attacks map[string]func(victim)) {
	c := newCluster(t, cluster.Site{NoAuthorizer: true})
	c.Master.Start()
	t.Cleanup(func() {
		c.Master.End(syscall.SIGTERM)
		os.RemoveAll(c.MasterRuntime())
	})
	for name, do := range attacks {
		t.Run(name, func(t *testing.T) {
			v := victim{T: t, dns: cluster.FreeAddress(t)}
			v.Jobs = c.NewJobs(fmt.Sprintf("dns_listen = %q\nteam \"default\" {}", v.dns))
			v.Start()
			defer v.Kill()
			v.AwaitLog("msg=subscribed")
			before := v.PeakMemory()
			do(v)
			if status := v.send("POST", "/v1/jobs", "{}"); status != http.StatusOK {
				t.Errorf("another client got status %d", status)
			}
			v.checkGrowth(before)
		})
	}
}

// checkGrowth compares the scheduler's peak memory with an earlier one. The bound is the threat model's.
func (v victim) checkGrowth(before int) {
	v.Helper()
	grown := v.PeakMemory() - before
	if v.Logf("the scheduler has grown by %d MB", grown); grown >= 512 {
		v.Error("want less than 512 MB")
	}
}

func (v victim) send(method, path, body string) int {
	return cluster.Ask(v.T, method, v.Address, path, "application/json", []byte(body)).Status
}

// submit submits n jobs with some fields, and reports whether they were accepted.
func (v victim) submit(prefix string, n int, fields string) bool {
	jobs := make([]string, n)
	for i := range jobs {
		jobs[i] = fmt.Sprintf(`{"name":"%s-%d",%s}`, prefix, i, fields)
	}
	return v.send("POST", "/v1/jobs", `{"jobs":[`+strings.Join(jobs, ",")+`]}`) == http.StatusOK
}

// hold opens a connection that says something, and stays open.
func (v victim) hold(address, text string) net.Conn {
	conn, err := net.DialTimeout("tcp", address, cluster.Timeout)
	must(v.T, err)
	v.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(cluster.Timeout))
	_, _ = io.WriteString(conn, text) // the scheduler may have closed it
	return conn
}

func list(n int, item string) string { return "[" + strings.Repeat(item+",", n-1) + item + "]" }

func TestCostlyCalls(t *testing.T) {
	t.Parallel()
	const task = `"task":{"command":"x"}`
	attack(t, map[string]func(victim){
		"nested objects": func(v victim) {
			nest := strings.Repeat(`{"":`, 9000) + "1" + strings.Repeat("}", 9000)
			v.send("POST", "/v2/apps", `{"id":"a","env":{"a":`+list(90, nest)+`}}`)
		},
		"nested lists": func(v victim) {
			v.send("POST", "/v2/apps", `{"id":"a","x":`+strings.Repeat("[", 7000)+strings.Repeat("]", 7000)+"}")
		},
		"regular expressions": func(v victim) {
			rules := list(32, `{"attribute":"a","like":"\\pL{990}"}`)
			v.submit("a", 1, task+`,"constraint":`+rules+`,"affinity":`+rules)
		},
		"empty arguments": func(v victim) {
			for n := 0; v.submit(fmt.Sprint(n), 1, `"task":{"args":`+list(21_000, `""`)+`}`); n++ {
			}
		},
		"forged definitions of apps": func(v victim) {
			for n := range 40 {
				v.submit(fmt.Sprint(n), 1, task+`,"meta":{"marathon":"{\"healthChecks\":`+list(29_000, "0")+`}"}`)
			}
			v.send("GET", "/v2/apps", "")
		},
		"text that grows in JSON": func(v victim) {
			for _, text := range []string{"<", "\xff"} {
				if status := v.send("POST", "/v1/jobs", `{"secrets":{"`+strings.Repeat(text, 1<<20)+`":""}}`); status != http.StatusRequestEntityTooLarge {
					v.Errorf("%q: status %d", text, status)
				}
			}
		},
		"many header fields": func(v victim) {
			conn := v.hold(v.Address, "GET /v2/events HTTP/1.1\r\nHost: localhost\r\n"+strings.Repeat("a:\r\n", 101)+"\r\n")
			if line, _ := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, "431") {
				v.Errorf("got %q", line)
			}
		},
		"listings of large apps": listLargeApps,
		"plans with long names": func(v victim) {
			planAgainst(v, `"task":{"command":"x","env":{"`+strings.Repeat("A", 60_000)+`":""}}`)
		},
		"plans with many changes": func(v victim) {
			planAgainst(v, `"task":{"args":`+list(500, `"`+strings.Repeat("x", 70)+`"`)+`}`)
		},
		"compressed names": sendCompressedNames,
	})
}

// planAgainst stores as many large jobs as fit, and asks what would change if they were small.
func planAgainst(v victim, fields string) {
	var names, small []string
	for n := 0; v.submit(fmt.Sprint(n), 10, `"count":0,`+fields); n++ {
		for i := range 10 {
			names = append(names, fmt.Sprintf(`"%d-%d"`, n, i))
		}
	}
	if len(names) < 100 {
		v.Fatalf("only %d jobs were accepted", len(names))
	}
	v.send("POST", "/v1/jobs", `{"purge":true,"stop":[`+strings.Join(names[:10], ",")+`]}`) // the small versions need room, too
	for _, name := range names[10:] {
		small = append(small, `{"name":`+name+`,"count":0,"task":{"command":"x"}}`)
	}
	body := `{"jobs":[` + strings.Join(small, ",") + `]}`
	if status := v.send("POST", "/v1/plan", body); status != http.StatusOK {
		v.Errorf("status %d", status)
	}
}

func listLargeApps(v victim) {
	labels := `"":""`
	for n := range 3900 {
		labels += fmt.Sprintf(`,"%x":""`, n)
	}
	for n := range 120 {
		app := fmt.Sprintf(`{"id":"a%d","cmd":"x","portDefinitions":[{"port":1,"labels":{%s}}]}`, n, labels)
		if status := v.send("POST", "/v2/apps", app); status != http.StatusCreated {
			v.Fatalf("status %d", status)
		}
	}
	var reading sync.WaitGroup
	for _, path := range []string{"/v2/apps", "/v2/apps", "/v2/groups", "/v2/queue"} {
		reading.Go(func() {
			if r, err := cluster.Request("GET", v.Address, path, "", nil); err != nil || !json.Valid([]byte(r.Body)) || !strings.Contains(r.Body, `"/a119"`) {
				v.Errorf("%s: %.100s %v", path, r.Body, err)
			}
		})
	}
	reading.Wait()
}

// sendCompressedNames sends a query with a HIP record, whose list of servers points to the longest name 32,000 times.
func sendCompressedNames(v victim) {
	counted := func(s string) string { return string(binary.BigEndian.AppendUint16(nil, uint16(len(s)))) + s }
	const header, typeA, typeHIP = "\x00\x01\x00\x00\x00\x01\x00\x00\x00\x00\x00\x01", "\x00\x01\x00\x01", "\x00\x37\x00\x01"
	name := strings.Repeat("\x3e"+strings.Repeat("\x01", 62), 4) + "\x00"
	query := counted(header + name + typeA + "\x00" + typeHIP + "\x00\x00\x00\x00" + counted("\x00\x00\x00\x00"+strings.Repeat("\xc0\x0c", 32_000)))
	if _, err := v.hold(v.dns, query).Read(make([]byte, 1)); err == nil {
		v.Error("a long query was answered")
	}
}
