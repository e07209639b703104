//go:build linux

package hostile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The attacks here take what a principal's open requests share with its frameworks and tasks.

// leaveFrameworks subscribes up to most frameworks that don't read their events, and stops early if the master refuses one. It returns
// their connections.
func leaveFrameworks(t *testing.T, c *cluster.Cluster, most int) chan net.Conn {
	const atOnce = 10
	subscribed := make(chan net.Conn, 10_000) // the master's max_http_connections
	sendAtOnce(atOnce, func(body string) {
		for range most / atOnce {
			first, conn := make([]byte, 1000), ask(t, c.Address, cluster.SchedulerPath, body)
			length, _ := begin(t, conn).Body.Read(first)
			if !strings.Contains(string(first), "SUBSCRIBED") {
				wantFull(t, string(first[:length]))
				return
			}
			subscribed <- conn
		}
	}, subscribe(`"roles":["mallory"]`, `"suppressed_roles":["mallory"]`))
	t.Log(len(subscribed), "frameworks have subscribed")
	return subscribed
}

// postWhenAdmitted is like post, but retries until the master has room for the request, because waiting downloads may have used it up. The
// body isn't sent until the request is admitted.
func postWhenAdmitted(f *cluster.Framework, body string) (answer string) {
	cluster.Eventually(f.T, "the master admits the call", func() error {
		if answer = post(f, "", body, "Expect", "100-continue"); strings.HasPrefix(answer, "429") {
			return errors.New(answer)
		}
		return nil
	})
	return answer
}

// leaveRequests opens requests without sending their bodies, until the daemon refuses. Then it ends a few, to leave room for calls.
func leaveRequests(t *testing.T, address string, most int) {
	var open []net.Conn
	for range most {
		conn := dial(t, address)
		_, _ = fmt.Fprintf(conn, "POST /api/v1?%s HTTP/1.1\r\nHost: localhost\r\nAuthorization: %s\r\nContent-Type: application/json\r\n"+
			"Content-Length: 2\r\nConnection: close\r\nExpect: 100-continue\r\n\r\n", strings.Repeat("x", 2000), mallory.Header()[1])
		if resp := begin(t, conn); resp.StatusCode != http.StatusContinue {
			text, _ := io.ReadAll(resp.Body)
			wantFull(t, string(text))
			break
		}
		open = append(open, conn)
	}
	for _, conn := range open[:min(len(open), 30)] {
		_, _ = io.WriteString(conn, "{}")
		begin(t, conn)
	}
}

// leaveResponses asks the master for pages, downloads and identical states, and doesn't read them. Some downloads wait for room.
func leaveResponses(t *testing.T, f *cluster.Framework, address string, file *mesos.TaskStatus) {
	for range 4 {
		ask(t, address, "/api/v1?same", `{"type":"GET_TASKS"}`)
	}
	for page := range 6 {
		var views []string
		for i := range 10 {
			views = append(views, fmt.Sprint("frameworks?n=", page, i))
		}
		begin(t, ask(t, address, "/ui/live?"+url.Values{"view": views}.Encode(), ""))
	}
	path := "/agents/" + file.GetAgentId().GetValue() + "/files/download?path=" + f.SandboxPath(file.GetTaskId().GetValue(), "large")
	for range 64 {
		ask(t, address, path, "")
	}
}

// wantFull checks that a refusal is about a principal's limits.
func wantFull(t *testing.T, refusal string) {
	if !strings.Contains(refusal, masterFull) && !strings.Contains(refusal, "which is the limit") {
		t.Errorf("got %q, want a refusal for lack of memory", refusal)
	}
}

// begin reads the header of a response.
func begin(t *testing.T, conn net.Conn) *http.Response {
	_ = conn.SetReadDeadline(time.Now().Add(cluster.Timeout))
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	return resp
}
