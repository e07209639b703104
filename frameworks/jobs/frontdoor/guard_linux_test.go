package frontdoor

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

func guardedSpec(t *testing.T, routes ...job.Route) job.Spec {
	t.Helper()
	s := job.Spec{Name: "web", Routes: routes, Task: job.Task{Command: "serve", Ports: []job.Port{{Name: "http"}}}}
	must(t, s.Normalize())
	return s
}

// guardedSite has a job whose instance answers with the header Authorization. The secret "door" has the password "open: sesame".
func guardedSite(t *testing.T, routes ...job.Route) site {
	t.Helper()
	_, port := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "[%s]", r.Header.Get("Authorization"))
	}))
	s := site{}
	s.deploy("shop", guardedSpec(t, routes...), port)
	s.setSecret("door", "open: sesame\n")
	return s
}

func (s site) setSecret(name, value string) {
	s["shop"] = s["shop"].Apply(job.Change{Secrets: map[string][]byte{name: []byte(value)}})
}

func login(password string) string {
	return "Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte("anybody:"+password))
}

// expectAt requests HOST/PATH as it's written, and checks the start of the answer.
func (p *proxy) expectAt(address, want string, headers ...string) {
	p.t.Helper()
	host, path, _ := strings.Cut(address, "/")
	if got := p.raw("/"+path, strings.Join(append(headers, "Host: "+host), "\r\n")); !strings.HasPrefix(got, want) {
		p.t.Errorf("%s with %q: got %q, want %q", address, headers, got, want)
	}
}

const asGRPC = "Content-Type: application/grpc"

func TestPassword(t *testing.T) {
	t.Parallel()
	s := guardedSite(t, job.Route{Host: "shop.test", PasswordSecret: "door"})
	table := New(s, func([]Route) TLS { return TLS{Thumbprint: "print"} })
	for path, part := range table.parts {
		if strings.Contains(part, "sesame") {
			t.Errorf("%s has the password", path)
		}
	}
	p := startProxy(t, table)
	for _, kind := range []string{"Accept: */*", asGRPC} {
		p.expectAt("shop.test/", "401", kind)
		p.expectAt("shop.test/", "401", kind, login("wrong"))
		p.expectAt("shop.test/", "401", kind, login(""))
		p.expectAt("shop.test/", "200 []", kind, login("open: sesame"))
	}
	p.expectAt("shop.test/.well-known/acme-challenge/token", "200 token.print")
	p.expectAt("shop.test/.well-known/acme-challenge/token/more", "401")

	s.setSecret("door", "new")
	p.reload(New(s, nil))
	p.expectAt("shop.test/", "401", login("open: sesame"))
	p.expectAt("shop.test/", "200 []", login("new"))

	s.setSecret("door", "")
	table = New(s, nil)
	p.reload(table)
	p.expectAt("shop.test/", "503", login(""))
	if problem := table.Status("shop", "web")[0].Problem; !strings.Contains(problem, `"door" has no password`) {
		t.Errorf("the route's problem is %q", problem)
	}
}

func TestAllowedAddresses(t *testing.T) {
	t.Parallel()
	others := strings.Fields(strings.Repeat("192.0.2.0/24 ", 32))
	p := startProxy(t, New(guardedSite(t,
		job.Route{Host: "near.test", Allow: []string{"192.0.2.1", "127.0.0.9"}},
		job.Route{Host: "near.test", Path: "/far", Allow: others},
		job.Route{Host: "far.test", Allow: others, PasswordSecret: "door"},
		job.Route{Host: "both.test", Allow: []string{"127.0.0.8/30"}, PasswordSecret: "door"},
	), nil))
	for _, kind := range []string{"Accept: */*", asGRPC} {
		p.expectAt("near.test/", "200", kind)
		p.expectAt("near.test/far", "403", kind, "X-Forwarded-For: 192.0.2.1")
		p.expectAt("far.test/", "403", kind)
		p.expectAt("far.test/", "403", kind, login("open: sesame"))
		p.expectAt("both.test/", "401", kind)
		p.expectAt("both.test/", "200", kind, login("open: sesame"))
	}
}

func TestOtherRoutesAreNoWayAround(t *testing.T) {
	t.Parallel()
	s := guardedSite(t,
		job.Route{Host: "shop.test"},
		job.Route{Host: "shop.test", Path: "/my/admin", PasswordSecret: "door"},
		job.Route{Host: "shop.test", Path: "/my/admin/api"},
		job.Route{Host: "shop.test", Path: "/my/admin/hook", Allow: []string{"0.0.0.0/0"}},
		job.Route{Host: "*.shop.test"},
		job.Route{Host: "staff.shop.test", PasswordSecret: "door"},
		job.Route{Host: "*.staging.test", PasswordSecret: "door"},
		job.Route{Host: "one.staging.test"},
	)
	s.change("shop", "web", func(j *job.Job) []*job.Instance { // so the wildcard gets this host's requests
		j.Claims = &job.Claims{Lost: []string{"staff.shop.test"}}
		return nil
	})
	p := startProxy(t, New(s, nil))
	for _, path := range []string{
		"my/admin", "my/admin/api", "MY/Admin/x", "my//%61dmin", "my/admin;a", "my;a/admin", ";a%2fb/my/admin", `my\admin`, "my%5cadmin",
		"my/admin.json", "my/admin%20", "my/admin/hooks",
	} {
		p.expectAt("shop.test/"+path, "401")
		p.expectAt("shop.test/"+path, "200 []", login("open: sesame"))
	}
	for _, address := range []string{"SHOP.test.:80/my/ADMIN", "staff.shop.test/", "one.staging.test/", "two.staging.test/"} {
		p.expectAt(address, "401")
	}
	p.expectAt("shop.test/my/admin/hook/../x", "400")
	for _, address := range []string{"shop.test/", "shop.test/my/admins", "shop.test/my/admin/hook", "anna.shop.test/my/admin"} {
		p.expectAt(address, "200 []")
		p.expectAt(address, "200 []", login("open: sesame"))
		p.expectAt(address, "200 [Bearer own]", "Authorization: Bearer own")
	}
}

func TestEveryVersionInUseProtects(t *testing.T) {
	t.Parallel()
	open, locked := job.Route{Host: "shop.test"}, job.Route{Host: "shop.test", PasswordSecret: "door"}
	p := startProxy(t, New(site{}, nil))
	for _, c := range []struct {
		name string
		// Version 1 has the only instance. Version 2 is the current one.
		first, second    job.Route
		stable, revision int
		want             string
	}{
		{"an update adds a password", open, locked, 1, 2, "401"},
		{"an update removes it", locked, open, 1, 2, "401"},
		{"the same instances may go back", locked, open, 1, 1, "401"},
		{"a rollback has yet to replace an instance", locked, open, 2, 2, "401"},
		{"the password is gone", locked, open, 2, 1, "200"},
	} {
		s := guardedSite(t, c.first)
		s.change("shop", "web", func(j *job.Job) []*job.Instance {
			j.Versions = append(j.Versions, &job.Version{Number: 2, Revision: c.revision, Spec: guardedSpec(t, c.second)})
			j.Stable = c.stable
			return nil
		})
		t.Log(c.name)
		p.reload(New(s, nil))
		p.expectAt("shop.test/", c.want)
	}
}

func TestAllowedAddressesOfTCPRoutes(t *testing.T) {
	t.Parallel()
	for allowed, want := range map[string]string{"127.0.0.1": "db", "192.0.2.0/24": ""} {
		s := site{}
		s.deploy("shop", guardedSpec(t, job.Route{TCPPort: 5432, Allow: []string{allowed}}), naming(t, "db"))
		p := startDoor(t, New(s, nil), &job.FrontDoor{HTTPPort: 80, HTTPSPort: 443, TCPPorts: "5432"})
		if got := p.connect()(); got != want {
			t.Errorf("with %s: got %q, want %q", allowed, got, want)
		}
	}
}
