//go:build linux

package hostile

import (
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// A parser needs hundreds of bytes of stack for each level of nesting, and the connection keeps that stack while it's open.
func TestDeepNesting(t *testing.T) {
	c := start(t, cluster.Site{Master: "authentication \"oidc\" {\nissuer = \"http://127.0.0.1:1\"\nclient_id = \"mezzo\"\n}"})
	b := newBystander(t, c)
	const post = "POST /api/v1 HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-protobuf\r\nContent-Length: %d\r\nAuthorization: %s\r\n\r\n%s"
	groups := strings.Repeat("\x7b", 10_000) // each starts a group in field 15
	claims := `{"aud":` + strings.Repeat("[", 7000) + strings.Repeat("]", 7000) + "}"
	for name, text := range map[string]string{
		"protobuf groups":         fmt.Sprintf(post, len(groups), mallory.Header()[1], groups),
		"lists in a forged token": fmt.Sprintf(post, 1, "Bearer e30."+base64.RawURLEncoding.EncodeToString([]byte(claims))+".e30", ""),
	} {
		t.Run(name, func(t *testing.T) {
			b.t = t
			b.endures(func() { askAtOnce(t, c.Address, text, 500) })
		})
	}
}

// askAtOnce sends a request on many connections, and closes them once all responses have begun.
func askAtOnce(t *testing.T, address, request string, times int) {
	t.Helper()
	var all []net.Conn
	for range times {
		conn, err := net.DialTimeout("tcp", address, time.Minute)
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		_, _ = io.WriteString(conn, request) // the daemon may have closed it
		all = append(all, conn)
	}
	for _, conn := range all {
		_, _ = conn.Read(make([]byte, 1))
	}
}
