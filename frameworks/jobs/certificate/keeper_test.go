package certificate

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/acme"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// world holds a Keeper, its store and its Demand. The test runs the Keeper's passes itself.
type world struct {
	*testing.T

	keeper  *Keeper
	demand  Demand
	now     time.Time
	commits int

	mu     sync.Mutex
	states map[string]*job.State
}

func newWorld(t *testing.T, claims ...Claim) *world {
	t.Helper()
	w := &world{T: t, states: map[string]*job.State{}, now: time.Now().UTC()}
	w.demand = Demand{Claims: claims, Doors: []string{"127.0.0.1:1"}}
	w.failOver()
	return w
}

// failOver replaces the keeper with one that knows only what is stored.
func (w *world) failOver() {
	w.keeper = &Keeper{State: w.state, Demand: func() Demand { return w.demand }, Log: slog.New(slog.DiscardHandler), Commit: func(c job.Change) error {
		w.commits++
		w.apply(StoreName, c)
		return nil
	}}
	w.keeper.load()
}

func (w *world) state(name string) *job.State {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.states[name] == nil {
		w.states[name] = job.NewState()
	}
	return w.states[name]
}

func (w *world) apply(name string, c job.Change) {
	next := w.state(name).Apply(c)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.states[name] = next
}

func (w *world) setSecret(team, value string) {
	w.apply(team, job.Change{Secrets: map[string][]byte{"tls": []byte(value)}})
}

// after lets d pass, and returns the hosts that are then due for a certificate order.
func (w *world) after(d time.Duration) []string {
	w.now = w.now.Add(d)
	return must(w.keeper.pass(w.now))
}

// order lets d pass, runs the certificate orders that are then due, and returns how many there were.
func (w *world) order(ctx context.Context, d time.Duration) int {
	var running sync.WaitGroup
	due := w.after(d)
	for _, name := range due {
		running.Go(w.keeper.orders.start(ctx, name, w.stored()))
	}
	running.Wait()
	w.after(0)
	return len(due)
}

func (w *world) stored() Stored { return Read(w.state(StoreName)) }

func (w *world) served(host string) string { return string(w.stored().tls().Certificates[host]) }

// expect checks the certificate that the front doors get for a claim's host, and the problem that the claim's team sees.
func (w *world) expect(c Claim, served, problem string) {
	w.Helper()
	if got := w.served(c.Host); got != served {
		w.Errorf("%s has the wrong certificate, with %d bytes in place of %d", c.Host, len(got), len(served))
	}
	if got := w.stored().status(c, w.now).Problem; !strings.Contains(got, problem) || problem == "" && got != "" {
		w.Errorf("%s of %s has the problem %q, want %q", c.Host, c.Team, got, problem)
	}
}

func TestSecretChanges(t *testing.T) {
	t.Parallel()
	shop, bank := Claim{Team: "shop", Host: "shop.test", Secret: "tls"}, Claim{Team: "bank", Host: "bank.test"}
	w := newWorld(t, shop, bank)
	first, second := selfSigned("shop.test", "bank.test").both(), selfSigned("shop.test").both()
	for _, step := range []struct{ secret, served, problem string }{
		{"", "", "no such secret"},
		{first, first, ""},
		{"oops", first, "needs one private key"},
		{selfSigned("other.test").both(), first, "not for this host"},
		{"", first, "no such secret"},
		{second, second, ""},
	} {
		w.setSecret("shop", step.secret)
		w.after(time.Second)
		w.expect(shop, step.served, step.problem)
		w.expect(bank, "", "ACME is off")
		commits := w.commits
		w.failOver()
		if w.after(time.Second); w.commits != commits {
			t.Error("a new leader has stored something, though nothing has changed")
		}
	}
	w.after(100 * 24 * time.Hour)
	w.expect(shop, second, "expired")
	w.demand.Claims = nil
	if w.after(time.Second); w.state(StoreName).HasData() {
		t.Error("something has outlived the routes")
	}
}

func TestFirstTeamOfHostChooses(t *testing.T) {
	t.Parallel()
	first, second := Claim{Team: "first", Host: "shop.test", Secret: "tls"}, Claim{Team: "second", Host: "shop.test", Secret: "tls"}
	w := newWorld(t, first)
	ofFirst, ofSecond := selfSigned("shop.test").both(), selfSigned("shop.test").both()
	w.setSecret("first", ofFirst)
	w.setSecret("second", ofSecond)
	w.after(0)
	w.demand.Claims = []Claim{second, first} // the first team has replaced its job, so its claim is now the newer one
	w.after(time.Second)
	w.expect(first, ofFirst, "")
	w.expect(second, ofFirst, "another team had this host first")

	w.setSecret("second", "oops")
	w.demand.Claims = []Claim{second}
	w.after(time.Second)
	w.expect(second, "", "needs one private key")
}

// unusedServer is an ACME server for tests that never actually order a certificate, so it's never contacted.
var unusedServer = &job.ACME{Directory: "https://127.0.0.1:1/"}

func TestOrdersWaitForDoors(t *testing.T) {
	t.Parallel()
	shop := Claim{Team: "shop", Host: "shop.test"}
	w := newWorld(t, shop)
	doors := w.demand.Doors
	w.demand.ACME, w.demand.Doors = unusedServer, nil
	if len(w.after(0)) > 0 {
		t.Error("ordered without a door")
	}
	w.expect(shop, "", "waits until a front door")
	thumbprint := w.stored().thumbprint()
	w.demand.Doors = doors
	w.failOver()
	if len(w.after(0)) != 1 || w.stored().thumbprint() != thumbprint {
		t.Error("want one order, with the same account")
	}
	w.failOver()
	if len(w.after(time.Second)) > 0 {
		t.Error("a new leader has ordered again at once")
	}
	w.demand.ACME = nil
	if w.after(0); w.stored().thumbprint() != "" {
		t.Error("the doors still answer challenges")
	}
}

func TestOneTeamCannotUseUpTheOrders(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for n := range 400 {
		w.demand.Claims = append(w.demand.Claims, Claim{Team: "greedy", Host: "h" + strconv.Itoa(n) + ".test"})
	}
	w.demand.ACME, w.demand.Claims = unusedServer, append(w.demand.Claims, Claim{Team: "shop", Host: "shop.test"})
	if due := w.after(0); len(due) != orderBurst+1 || due[orderBurst] != "shop.test" {
		t.Errorf("got %v", due)
	}
}

func TestPauses(t *testing.T) {
	t.Parallel()
	var a attempts
	began := time.Now()
	for now := began; now.Sub(began) < time.Hour; now = a.next(time.Time{}) {
		a.Count++
		a.fail(&acme.AuthorizationError{}, now)
	}
	if a.Count != 5 {
		t.Errorf("%d failures in the first hour, want 5", a.Count)
	}
	a.Count = 1000
	pause := func(changed time.Time) time.Duration { return a.next(changed).Sub(a.Last) }
	if pause(time.Time{}) != longestPause || pause(a.Last.Add(time.Second)) != shortPause {
		t.Errorf("pauses %s, and %s after a change", pause(time.Time{}), pause(a.Last.Add(time.Second)))
	}
	if a.fail(errors.New("connection refused"), began); pause(time.Time{}) != shortPause {
		t.Errorf("pauses %s for a server that is down", pause(time.Time{}))
	}
	a.fail(&acme.Error{StatusCode: 429, ProblemType: "urn:ietf:params:acme:error:rateLimited", Header: http.Header{"Retry-After": {"86400"}}}, began)
	if got := pause(began.Add(time.Second)); got != 24*time.Hour {
		t.Errorf("pauses %s in place of Retry-After", got)
	}
}

func (w *world) storedBytes() (size int) {
	for _, value := range w.state(StoreName).Secrets {
		size += len(value)
	}
	return size
}

// bulky returns a key and a certificate of about 50 KiB.
func bulky(host string) string {
	names := []string{host}
	for n := range 2000 {
		names = append(names, "n"+strconv.Itoa(n)+".other.example")
	}
	return selfSigned(names...).both()
}

func TestHostsShareOneCopyOfACertificate(t *testing.T) {
	t.Parallel()
	const hosts = 1000
	w := newWorld(t)
	for n := range hosts {
		w.demand.Claims = append(w.demand.Claims, Claim{Team: "shop", Host: "h" + strconv.Itoa(n) + ".shop.test", Secret: "tls"})
	}
	for range 3 {
		secret := bulky("*.shop.test")
		w.setSecret("shop", secret)
		w.after(time.Second)
		w.expect(w.demand.Claims[hosts-1], secret, "")
		if got, most := w.storedBytes(), len(secret)+300*hosts; got > most {
			t.Errorf("the store has %d bytes, want at most %d", got, most)
		}
	}
	if served := w.stored().tls().Certificates; &served["h0.shop.test"][0] != &served["h1.shop.test"][0] {
		t.Error("the doors get a copy for each host")
	}
}

func TestOutdatedCertificatesHaveALimit(t *testing.T) {
	t.Parallel()
	other, ofOther := Claim{Team: "bank", Host: "bank.test", Secret: "tls"}, selfSigned("bank.test").both()
	w := newWorld(t, other)
	w.setSecret("bank", ofOther)
	w.after(0)
	w.setSecret("bank", "oops")
	for n := range 120 {
		host := "h" + strconv.Itoa(n) + ".test"
		w.demand.Claims = slices.Insert(w.demand.Claims, n, Claim{Team: "shop", Host: host, Secret: "tls"})
		w.setSecret("shop", bulky(host))
		w.after(time.Second)
	}
	if got := w.storedBytes(); got < maxOutdated-100<<10 || got > maxOutdated+200<<10 {
		t.Errorf("the store has %d bytes, want about %d", got, maxOutdated)
	}
	w.expect(other, ofOther, "needs one private key")
}

func TestCertificateInsideAHostsEntryStillOpens(t *testing.T) {
	t.Parallel()
	shop, text := Claim{Team: "shop", Host: "shop.test", Secret: "tls"}, selfSigned("shop.test").both()
	w := newWorld(t, shop)
	entry := `{"team": "shop", "secret": "tls", "own": {"pem": ` + strconv.Quote(text) + `, "not_after": "2100-01-01T00:00:00Z"}}`
	w.apply(StoreName, job.Change{Secrets: map[string][]byte{"host/shop.test": []byte(entry)}})
	w.expect(shop, text, "")
	for range 2 {
		w.failOver()
		w.after(time.Second)
		w.expect(shop, text, "no such secret")
	}
}

func TestExpiring(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	w := newWorld(t, Claim{Team: "shop", Host: "shop.test", Secret: "tls"})
	w.setSecret("shop", selfSigned("shop.test").both())
	routes := []job.Route{{Host: "shop.test", TLS: job.TLSSecret, Secret: "tls"}, {Host: "none.test"}}
	web := &job.Job{Name: "web", Versions: []*job.Version{{Number: 1, Spec: job.Spec{Routes: routes}}}}
	for _, step := range []struct {
		wait time.Duration
		want string
	}{
		{0, ""},
		{75 * day, ""},
		{2 * day, "nothing renews it, so put a new one into the secret tls"},
		{14 * day, "the certificate expired"},
	} {
		w.after(step.wait)
		got := w.stored().Expiring("shop", web, w.now)
		if len(got) != min(len(step.want), 1) || !strings.Contains(strings.Join(got, ""), step.want) {
			t.Errorf("on %s, got %q, want %q", w.now.Format(time.DateOnly), got, step.want)
		}
	}
}
