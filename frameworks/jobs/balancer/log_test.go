package balancer

import (
	"bufio"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"
)

func TestBrokenOffRequestsArentLogged(t *testing.T) { //nolint:paralleltest // it replaces the process's log
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	defer log.SetOutput(log.Writer())
	log.SetOutput(file)
	instance, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer instance.Close()
	proxy, ended := proxyTo(t, instance), make(chan struct{})
	client := serve(t, func(w http.ResponseWriter, r *http.Request) {
		defer close(ended)
		defer w.WriteHeader(http.StatusBadGateway) // too late, as when a client leaves during an upgrade
		proxy.ServeHTTP(w, r)
	})("POST / HTTP/1.1\r\nHost: web\r\nConnection: close\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n")
	beginResponse(t, instance)
	_, _ = bufio.NewReader(client).ReadString('\n')
	_, _ = io.WriteString(client, "not a chunk\r\n")
	<-ended
	if text, _ := os.ReadFile(file.Name()); len(text) > 0 {
		t.Errorf("the log has %q", text)
	}
}
