package plugintest

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/mezzo-cluster/mezzo/sdk/internal/procstat"
	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
)

// attempt runs a container's check once.
func (p *ablePlugin) attempt(c *launched, r *isolatorv1.CheckRequest) *isolatorv1.CheckResult {
	ctx, cancel := p.bench.call()
	defer cancel()
	r.Container, r.Tenant, r.Network = c.Container, "kit", c.network()
	stream, err := p.runtime.Check(ctx, r)
	p.must("Check", err)
	response, err := stream.Recv()
	p.must("Check", err)
	return response.GetResult()
}

// network says where the container's network namespace is.
func (c *launched) network() *isolatorv1.NetworkProcess {
	_, _, text := procstat.Read(c.first.pid)
	started, _ := strconv.ParseUint(text, 10, 64)                                // 0 if the process isn't on this machine
	return &isolatorv1.NetworkProcess{Pid: int32(c.first.pid), Started: started} //nolint:gosec // a process ID
}

func checkCommandChecks(p *ablePlugin) {
	c := p.outlasts()
	c.request.Checks = []*isolatorv1.Command{{}, shellCommand(`echo $KIT $MORE; test -p pipe && exit 3`, "MORE=more"), shellCommand(lingers)}
	p.prints(p.run(c), "running\n")
	p.restart()
	for _, quiet := range []bool{true, false} {
		if got := p.attempt(c, &isolatorv1.CheckRequest{Index: 1, Quiet: quiet}); got.GetExit().GetCode() != 3 || !got.GetExit().GetKnown() || got.GetTimedOut() {
			p.bench.fatalf("Check returns %v, want exit code 3", got)
		}
	}
	p.reads("the container's stderr", func() string { return c.output("stderr") }, "kit more\n", c)
	// On a busy machine, the timeout can expire before the command has opened the pipe, so retry with longer timeouts.
	for timeout := 300 * time.Millisecond; c.output("stderr") == "kit more\n" && timeout < p.bench.Timeout; timeout *= 2 {
		if got := p.attempt(c, &isolatorv1.CheckRequest{Index: 2, Timeout: durationpb.New(timeout)}); !got.GetTimedOut() {
			p.bench.fatalf("Check returns %v for a command that doesn't end, want timed_out", got)
		}
	}
	p.bench.eventually("a check's command has ended after its timeout", func() bool { return c.output("stdout") != "running\n" })
}

func checkNetworkChecks(p *ablePlugin) {
	c := p.run(p.plan("exec sleep 1000")) // this container shares the machine's network
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/moved":
			http.Redirect(w, r, "/tea", http.StatusFound)
		case "/tea":
			w.WriteHeader(http.StatusTeapot)
		default:
			<-r.Context().Done()
		}
	})
	plain, secure := httptest.NewServer(handler), httptest.NewTLSServer(handler)
	for scheme, server := range map[string]*httptest.Server{"http": plain, "https": secure} {
		p.bench.onEnd(func() { server.CloseClientConnections(); server.Close() })
		if got := p.attempt(c, &isolatorv1.CheckRequest{Scheme: scheme, Address: server.Listener.Addr().String(), Path: "/moved"}); got.GetStatusCode() != http.StatusTeapot {
			p.bench.errorf("Check with %s returns %v, want the status code 418 after a redirect", scheme, got)
		}
	}
	address := plain.Listener.Addr().String()
	if got := p.attempt(c, &isolatorv1.CheckRequest{Scheme: "http", Address: address, Timeout: durationpb.New(100 * time.Millisecond)}); !got.GetTimedOut() {
		p.bench.errorf("Check returns %v for a server that doesn't answer, want timed_out", got)
	}
	if got := p.attempt(c, &isolatorv1.CheckRequest{Scheme: "tcp", Address: address}); got.GetFailure() != "" || got.GetTimedOut() {
		p.bench.errorf("Check with tcp returns %v for an open port", got)
	}
	_ = plain.Listener.Close()
	if got := p.attempt(c, &isolatorv1.CheckRequest{Scheme: "tcp", Address: address}); got.GetFailure() == "" {
		p.bench.errorf("Check with tcp returns %v for a closed port, want a failure", got)
	}
}
