//go:build linux

package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"maps"
	"math/big"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

var (
	operator = cluster.Login{Principal: "operator", Secret: "operators-secret"}
	webTeam  = cluster.Login{Principal: "web", Secret: "webs-secret"}
)

// guarded is a site that asks who is calling.
func guarded(t *testing.T) cluster.Site {
	t.Helper()
	file := cluster.Write(t, t.TempDir(), "credentials.json", fmt.Sprintf(`{"credentials": [{"principal": %q, "secret": %q}, {"principal": %q, "secret": %q}]}`,
		operator.Principal, operator.Secret, webTeam.Principal, webTeam.Secret))
	return cluster.Site{Operator: operator, Master: fmt.Sprintf("authentication \"basic\" {\n credentials_file = %q\n }", file)}
}

func as(who cluster.Login, role string) cluster.Option {
	return func(f *cluster.Framework) {
		f.Login = who
		f.Info.Role, f.Info.User, f.Info.Principal = &role, proto.String("nobody"), &who.Principal
	}
}

func TestAuthentication(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, guarded(t))
	for _, path := range []string{"/state", "/slaves", "/metrics/snapshot", "/flags", "/plugins"} {
		for _, who := range []cluster.Login{{}, {Principal: "operator", Secret: "wrong"}, {Principal: "nobody", Secret: "operators-secret"}} {
			r := cluster.Ask(t, http.MethodGet, c.Address, path, "", nil, who.Header()...)
			if r.Status != http.StatusUnauthorized || !strings.HasPrefix(r.Header.Get("WWW-Authenticate"), "Basic realm=") {
				t.Errorf("%s as %q: %d %s", path, who.Principal, r.Status, r.Body)
			}
		}
		if r := cluster.Ask(t, http.MethodGet, c.Address, path, "", nil, operator.Header()...); r.Status != http.StatusOK {
			t.Errorf("%s as operator: %d %s", path, r.Status, r.Body)
		}
	}
	if r := cluster.Ask(t, http.MethodGet, c.Address, "/health", "", nil); r.Status != http.StatusOK {
		t.Errorf("/health needs nobody's name, but: %d %s", r.Status, r.Body)
	}
	mustSay(t, c.MezzoAs(cluster.Login{}, "ps"), 1, "--principal")
	if r := c.Mezzo("ps"); r.Status != 0 {
		t.Errorf("ps as operator: %s", r)
	}
	if err := cluster.NewFramework(t, c).Subscribe(); err == nil || !strings.Contains(err.Error(), "401") {
		t.Errorf("SUBSCRIBE as nobody: %v", err)
	}
	other := cluster.NewFramework(t, c, as(webTeam, "eng/web"))
	other.Login = operator
	if err := other.Subscribe(); err == nil || !strings.Contains(err.Error(), "400") {
		t.Errorf("SUBSCRIBE as operator in the name of web: %v", err)
	}
	if log := c.Master.Output() + cluster.Ask(t, http.MethodGet, c.Address, "/flags", "", nil, operator.Header()...).Body; strings.Contains(log, "-secret") {
		t.Error("a secret is in the log or in /flags")
	}
}

// With the shipped policies, teams can use only their own roles, see only their own tasks, and can't run tasks as root.
func TestAuthorization(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, guarded(t))
	web := cluster.Subscribe(t, c, as(webTeam, "eng/web"))
	ops := cluster.Subscribe(t, c, as(operator, "ops"))
	if err := cluster.NewFramework(t, c, as(webTeam, "ops")).Subscribe(); err == nil || !strings.Contains(err.Error(), "Not authorized to use role 'ops'") {
		t.Errorf("web in the role ops: %v", err)
	}
	ops.StepAside()
	web.Launch(cluster.Sleeper("web-runs"), cluster.Shell("web-root", "id -u", cluster.User("root")))
	web.Await("web-runs", mesos.TaskState_TASK_RUNNING)
	if s := web.End("web-root", "ERROR"); s.GetReason() != mesos.TaskStatus_REASON_TASK_UNAUTHORIZED || !strings.Contains(s.GetMessage(), "administrators") {
		t.Errorf("web as root: %s: %s", s.GetReason(), s.GetMessage())
	}
	for id, parameter := range map[string]string{
		"root": "user=root", "path": "volume=/:/host:ro", "volume": "volume=payroll:/v", "capability": "cap-add=SYS_ADMIN",
		"privileged": "privileged=true", "pid": "pid=host",
	} {
		likeDocker := imageUser(fmt.Sprint(id != "root")) // a team may be root in a user namespace, but not on the machine
		web.Launch(cluster.Shell("web-docker-"+id, "true", asDocker("app", false), parameters(parameter), likeDocker))
		if s := web.End("web-docker-"+id, "ERROR"); s.GetReason() != mesos.TaskStatus_REASON_TASK_UNAUTHORIZED {
			t.Errorf("web with the Docker parameter %s: %s: %s", parameter, s.GetReason(), s.GetMessage())
		}
	}
	web.StepAside()
	ops.StepBack()
	ops.Launch(cluster.Shell("ops-root", "exit 0", cluster.User("root")))
	ops.End("ops-root", "STARTING RUNNING FINISHED")
	for who, want := range map[cluster.Login][]string{webTeam: {"web-runs"}, operator: {"web-runs", "ops-root"}} {
		tasks := decode[[]struct{ ID string }](t, c.MezzoAs(who, "ps", "--all", "--output", "json").Stdout)
		seen := map[string]bool{}
		for _, task := range tasks {
			seen[task.ID] = true
		}
		maps.DeleteFunc(seen, func(id string, _ bool) bool { return id == "web-root" || strings.HasPrefix(id, "web-docker-") })
		if len(seen) != len(want) || !seen[want[0]] {
			t.Errorf("%s sees %v", who.Principal, seen)
		}
	}
	if r := c.MezzoAs(webTeam, "plugin", "reload", "allocator", "drf"); r.Status != 1 || !strings.Contains(r.Stderr, "not authorized") {
		t.Errorf("a reload by web: %s", r)
	}
	for _, want := range []string{"principal=web", "decision=denied", "action=ACCEPT", "revision="} {
		if !strings.Contains(c.Master.Output(), want) {
			t.Errorf("the audit log lacks %s", want)
		}
	}
	web.Kill("web-runs", 0)
	web.End("web-runs", "STARTING RUNNING KILLED")
}

// authority signs certificates.
type authority struct {
	t    *testing.T
	dir  string
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	file string
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	a := &authority{t: t, dir: t.TempDir()}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "test authority"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), KeyUsage: x509.KeyUsageCertSign,
	}
	a.cert, a.key, a.file, _ = a.issue("ca", template, template, nil)
	return a
}

// issue makes a certificate, signed by the authority, or by itself if signer is nil.
func (a *authority) issue(name string, template, parent *x509.Certificate, signer *ecdsa.PrivateKey) (cert *x509.Certificate, key *ecdsa.PrivateKey, certFile, keyFile string) {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	if signer == nil {
		signer = key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, signer)
	if err != nil {
		a.t.Fatal(err)
	}
	if cert, err = x509.ParseCertificate(der); err != nil {
		a.t.Fatal(err)
	}
	encoded, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		a.t.Fatal(err)
	}
	certFile = cluster.Write(a.t, a.dir, name+".pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	keyFile = cluster.Write(a.t, a.dir, name+".key", string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: encoded})))
	return cert, key, certFile, keyFile
}

// block is a tls block with a certificate for 127.0.0.1.
func (a *authority) block(name string) string {
	a.t.Helper()
	template := &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: name}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	_, _, cert, key := a.issue(name, template, a.cert, a.key)
	return fmt.Sprintf("tls {\n cert_file = %q\n key_file = %q\n ca_file = %q\n }", cert, key, a.file)
}

// With TLS, all connections are encrypted, and an agent with a certificate of another CA is rejected.
func TestTLS(t *testing.T) {
	t.Parallel()
	ours, theirs := newAuthority(t), newAuthority(t)
	link := cluster.FreeAddress(t)
	c := cluster.New(t, cluster.Site{Master: fmt.Sprintf("agent_listen = %q\n", link) + ours.block("master"), Agent: ours.block("agent")})
	stranger := cluster.New(t, cluster.Site{Agent: theirs.block("stranger")})
	mezzo := func(args ...string) cluster.Result {
		return cluster.Command(t, "mezzo", append([]string{"--master", c.Address, "--ca-file", ours.file}, args...)...)
	}
	c.Master.Start()
	t.Cleanup(func() { c.Master.End(syscall.SIGTERM) })
	a := c.Agents[0]
	a.Start()
	t.Cleanup(func() { a.End(syscall.SIGUSR1); c.CheckNothingLeft(a) })
	if r := mezzo("wait", "--timeout", cluster.Timeout.String()); r.Status != 0 {
		t.Fatalf("the cluster did not come up: %s", r)
	}
	if r := mezzo("run", "--", "echo over TLS"); r.Status != 0 || r.Stdout != "over TLS\n" {
		t.Errorf("run: %s", r)
	}
	pool := x509.NewCertPool()
	pool.AddCert(ours.cert)
	conn, err := tls.Dial("tcp", c.Address, &tls.Config{RootCAs: pool})
	if err != nil {
		t.Fatalf("the master's HTTP over TLS: %v", err)
	}
	conn.Close()
	if r, err := cluster.Request(http.MethodGet, c.Address, "/health", "", nil); err == nil && r.Status == http.StatusOK {
		t.Error("the master answers without TLS")
	}
	if conn, err := tls.Dial("tcp", link, &tls.Config{RootCAs: pool}); err == nil {
		// The client's certificate is asked for after the handshake has ended for the client.
		_ = conn.SetDeadline(time.Now().Add(cluster.Timeout))
		if _, err := conn.Read(make([]byte, 1)); err == nil {
			t.Error("the agents' listener lets clients in that have no certificate")
		}
		conn.Close()
	}
	a.Kill()
	a.Args = []string{"agent", replaced(t, a.Config, c.Site.Agent, ours.block("impostor"))}
	a.Start()
	awaitText(t, a.Output, "belongs to the certificate of")
	x := stranger.Agents[0]
	config := replaced(t, x.Config, stranger.Address, c.Address)
	d := cluster.NewDaemon(t, "stranger", stranger.Dir, "agent", config)
	x.Daemon = d
	d.Start()
	t.Cleanup(func() { d.End(syscall.SIGTERM); stranger.CheckNothingLeft(x) })
	cluster.Eventually(t, "the stranger is refused", func() error {
		if !strings.Contains(d.Output(), "certificate") && !strings.Contains(d.Output(), "tls") {
			return errNotYet("nothing of it is logged")
		}
		return nil
	})
	if r := mezzo("agents", "--output", "json"); strings.Count(r.Stdout, `"id"`) != 1 {
		t.Errorf("agents: %s", r)
	}
	mustSay(t, cluster.Command(t, "mezzo", "--master", c.Address, "--ca-file", theirs.file, "ps"), 1, "certificate")
	mustSay(t, cluster.Command(t, "mezzo", "--master", c.Address, "--ca-file", filepath.Join(c.Dir, "master.hcl"), "ps"), 1, "PEM")
}
