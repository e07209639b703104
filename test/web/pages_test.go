//go:build linux

package web

import (
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// The subtests share a cluster and a tab. Those that change the cluster come last.
func TestPages(t *testing.T) {
	t.Parallel()
	s := newScene(t, 2)
	p := startBrowser(t).open(t, "http://"+s.Address)
	for i, at := range s.tour() {
		p.run(at.name, func(p *page) {
			defer p.use(desktop)
			p.visit(at.path, at.texts...)
			p.use([]screen{desktop, dark, phone}[i%3])
			p.check()
			p.use(phone)
			p.until("document.documentElement.scrollWidth <= innerWidth")
		})
	}
	p.run("quota", s.quota)
	p.run("keyboard", s.keyboard)
	p.run("bookmarks", s.bookmarks)
	p.run("sandbox", s.sandbox)
	p.run("terminal", s.terminal)
	p.run("odd files", s.oddFiles)
	p.run("logs of daemons", s.daemonLogs)
	p.run("offers", s.offers)
	p.run("other sites", s.otherSites)
	p.run("markup", s.markup)
	p.run("links of frameworks", s.frameworkLinks)
	p.run("volumes", s.volumes)
	p.run("task group", s.group)
	p.run("log flood", s.logFlood)
	p.run("kill and look back", s.killAndLookBack)
	p.run("reload", s.reload)
	p.run("teardown", s.teardown)
	p.run("maintenance", s.maintenance)
	p.run("master restart", s.masterRestart)
	p.run("lost agent", s.lostAgent)
	p.run("drain", s.drain)
}

func (s *scene) keyboard(p *page) {
	p.visit("/", "Latest tasks")
	p.press("g", "t")
	p.shows("8 tasks")
	p.click("CPUs")
	p.until("document.querySelector('td').innerText === 'shard-1'")
	p.press("/")
	p.do("Input.insertText", fields{"text": "TIER=backend shop"})
	p.shows("1 task")
	p.press("Enter", "Enter")
	p.shows("Timeline", "orders")
	p.press("?")
	p.fill("dialog input", "node-2")
	p.shows("node-2 active agent")
	p.check()
	p.photograph("finder")
	p.press("Enter")
	p.until("document.title === 'node-2 · Mezzo'")
	p.click("Switch between light and dark")
	p.until("getComputedStyle(document.body).colorScheme === 'dark'")
	p.click("Switch between light and dark")
}

func (s *scene) bookmarks(p *page) {
	framework := "/slaves/" + s.agent + "/frameworks/" + s.shop.ID.GetValue()
	p.visit("/slaves", "2 agents")
	p.visit(framework, "2 executors")
	p.visit(framework+"/executors/orders", "Tasks of orders")
	p.click("Sandbox")
	p.shows("reports drwx")
	p.visit("/maintenance", "No maintenance is planned")
	p.visit(framework+"/executors/orders/browse", "reports drwx")
	p.visit(framework+"/executors/orders/tasks/orders/browse", "Launched by shop", "reports drwx")
	p.visit("/frameworks/unknown", "No such framework")
	p.visit("/%zz/anything", "Latest tasks")
}

func (s *scene) sandbox(p *page) {
	p.visit(taskPath(s.shop, "orders")+"/logs", "ready")
	p.shows(fmt.Sprintf("order %d ", strings.Count(p.text(), "order ")+1))
	p.click("stderr")
	p.shows("cache is cold")
	p.click("Files")
	p.click("reports")
	p.click("today")
	p.shows("sold out")
	var file string
	if p.eval("fetch("+control("Download")+".href).then(r => r.text())", &file); file != "sold out\n" {
		p.t.Errorf("downloaded %q", file)
	}
}

func (s *scene) daemonLogs(p *page) {
	p.visit("/plugins/log", "the log of")
	p.visit("/agents/"+s.agent+"/log", "the log of agent0")
	p.confirm("Log more")
	p.confirm("Log less")
	p.shows("Log more")
	p.visit("/agents/"+s.agent+"/metrics?q=cpus_total", "slave/cpus_total 12")
}

func (s *scene) group(p *page) {
	f := cluster.Subscribe(p.t, s.Cluster, named("pods", "batch"))
	defer f.Teardown()
	unlimited := func(t *mesos.TaskInfo) { t.Limits = map[string]*mesos.Value_Scalar{"cpus": {Value: new(math.Inf(1))}} }
	f.LaunchGroup(cluster.DefaultExecutor("pod"), cluster.Shell("member", "echo from the group; "+idle))
	f.Run(cluster.Shell("greedy", idle, unlimited))
	p.visit(taskPath(f, "member"), "Executor pod", "Memory in use by its executor", "B of ")
	p.click("Logs")
	p.shows("from the group")
	p.visit(taskPath(f, "greedy"), "cpus=Infinity")
	p.visit("/agents/"+f.Latest("greedy").GetAgentId().GetValue()+"/executors?executor=greedy", "Tasks of greedy", "cpus=Infinity")
}

func (s *scene) terminal(p *page) {
	enter := func(line string) {
		p.do("Input.insertText", fields{"text": line})
		p.press("Enter")
	}
	p.visit(taskPath(s.shop, "orders") + "/terminal")
	p.click("Open a shell")
	p.until("document.activeElement.closest('.screen')")
	enter("echo $(id -un) $((6*7)) $(cat reports/today)")
	p.shows("nobody 42 sold out")
	enter("ln -s reports latest; echo menu >café.txt; echo $(printf é | wc -m) letter")
	p.shows("1 letter")
	p.check()
	p.photograph("terminal")
	enter(`was=$(stty size); echo wait$?; while [ "$(stty size)" = "$was" ]; do sleep .1; done; exit`)
	p.shows("wait0")
	p.use(tablet)
	defer p.use(desktop)
	p.shows("The shell has ended")
}

// oddFiles opens the files that were made in the terminal.
func (s *scene) oddFiles(p *page) {
	p.visit(taskPath(s.shop, "orders") + "/files")
	p.click("latest")
	p.click("today")
	p.shows("sold out")
	p.click("Sandbox")
	p.click("café.txt")
	p.shows("menu")
	dir := p.t.TempDir()
	p.do("Page.setDownloadBehavior", fields{"behavior": "allow", "downloadPath": dir})
	p.click("Download")
	cluster.Eventually(p.t, "the download has the file's name", func() error {
		_, err := os.Stat(filepath.Join(dir, "café.txt"))
		return err
	})
}

func (s *scene) offers(p *page) {
	p.visit("/offers", "No offers")
	f := cluster.Subscribe(p.t, s.Cluster, named("picky", "batch"))
	defer f.Teardown()
	p.shows("picky node-1 batch 1 ", "picky node-2", "2 offers")
	p.check()
	p.photograph("offers")
	f.Decline(f.Offer(func(o *mesos.Offer) bool { return o.GetHostname() == "node-2" }), time.Hour)
	p.hides("node-2")
	p.visit("/why")
	p.click("picky")
	p.until("[...document.querySelectorAll('.reasons li')].some(e => /It declined these agents.*node-2/s.test(e.innerText))")
	p.photograph("declined")
}

// Another site can neither show the UI in a frame nor use the viewer's browser to change something.
func (s *scene) otherSites(p *page) {
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html><body>another site") }))
	defer site.Close()
	p = p.b.open(p.t, site.URL)
	p.shows("another site")
	var socket string
	p.eval(fmt.Sprintf(`(async master => {
		await fetch(master + '/teardown', { method: 'POST', mode: 'no-cors', body: new URLSearchParams({ frameworkId: %q }) }).catch(() => {});
		await new Promise(onload => document.body.append(Object.assign(document.createElement('iframe'), { src: master, onload })));
		return new Promise(done => Object.assign(new WebSocket(master + '/ui/input'), { onopen: () => done('open'), onerror: () => done('refused') }));
	})(%q)`, s.shop.ID.GetValue(), "http://"+s.Address), &socket)
	if socket != "refused" {
		p.t.Errorf("the WebSocket is %s", socket)
	}
	s.shop.Reconcile() // fails after a teardown
	cluster.Eventually(p.t, "the frame is refused", func() error {
		if said := fmt.Sprint(p.b.takeErrors(p.session)); !strings.Contains(said, "frame-ancestors") {
			return fmt.Errorf("the browser says %s", said)
		}
		return nil
	})
}

func (s *scene) markup(p *page) {
	const evil = `<img src=x onerror="throw 1">&amp;#?%`
	long := evil + strings.Repeat("W", 10_000)
	f := cluster.Subscribe(p.t, s.Cluster, named(long[:200], "<b>"), cluster.With(func(i *mesos.FrameworkInfo) { i.WebuiUrl = new("javascript:alert(1)") }))
	defer f.Teardown()
	bad := task(evil, "echo '"+evil+"' | tee '"+evil+"'; "+idle, 0.5, label("note", long), healthCheck("false"))
	bad.Name = new(long[:1000])
	f.Run(bad)
	p.visit("/", "1 task is unhealthy")
	p.use(phone)
	defer p.use(desktop)
	own := taskPath(f, url.PathEscape(evil))
	for path, text := range map[string]string{
		"/": evil, "/topology": evil, "/tasks?state=unhealthy": evil, "/roles": "<b>", "/frameworks/" + f.ID.GetValue() + "/details": evil,
		own: "note=" + evil, own + "/logs": "Download " + evil, own + "/files": "Changed " + evil,
	} {
		p.visit(path, text)
		p.until(`!document.querySelector('main img, [href^=javascript]') && document.documentElement.scrollWidth <= innerWidth && %s.length < 5000`, pageText)
	}
}

// A framework can link to its own page, but not to the master.
func (s *scene) frameworkLinks(p *page) {
	const toggle = "/logging/toggle?level=3&duration=1hrs"
	for address, links := range map[string]int{
		"http://127.0.0.1:1/ui": 1, "http://" + s.Address + toggle: 0, "http://example.com@" + strings.Replace(s.Address, "127.0.0.1", "0x7f.1", 1) + toggle: 0,
	} {
		f := cluster.Subscribe(p.t, s.Cluster, named("linked", "batch"), cluster.With(func(i *mesos.FrameworkInfo) { i.WebuiUrl = &address }))
		p.visit("/frameworks/"+f.ID.GetValue()+"/details", address)
		var got int
		if p.eval(`document.querySelectorAll('.facts a[href^=http]').length`, &got); got != links {
			p.t.Errorf("%d links to %s, want %d", got, address, links)
		}
		f.Teardown()
	}
}

func (s *scene) logFlood(p *page) {
	f := cluster.Subscribe(p.t, s.Cluster, named("loud", "batch"))
	defer f.Teardown()
	f.Run(task("flood", "trap 'seq 1000000; exit' TERM; echo calm; while :; do sleep .2; done", 0.5))
	p.visit(taskPath(f, "flood")+"/logs", "calm")
	f.Kill("flood", time.Minute)
	p.shows("999999 1000000", "The end of")
	if n := len(p.text()); n > 20_000 {
		p.t.Errorf("the page has %d characters", n)
	}
}

func (s *scene) killAndLookBack(p *page) {
	p.visit("/topology?color=health", "healthy 1 task")
	p.click("Role")
	p.shows("eng/web 3 tasks")
	p.click("web-2")
	p.click("Kill")
	p.shows("Kill web-2?")
	p.check()
	p.photograph("confirm")
	p.click("Cancel")
	before := time.Now()
	time.Sleep(time.Second) // a step of the slider
	p.shows("web-2 Running")
	p.confirm("Kill")
	p.shows("web-2 Killed")
	p.visit("/topology", "shop 2 tasks")
	p.until(`(e => (e.value = Math.ceil((%d - Date.now()) / 1000) - 1, e.dispatchEvent(new Event('input'))))(document.querySelector('[type=range]'))`, before.UnixMilli())
	p.shows("shop 3 tasks", "web-2")
	p.click("Back to now")
	p.hides("web-2")
	p.click("Rack r2")
	p.hides("node-1")
	p.visit(fmt.Sprint("/topology?at=", before.Add(-time.Hour).UnixMilli()), "No history for")
	p.hides("node-1")
}

func (s *scene) reload(p *page) {
	for path, address := range map[string]string{"/plugins": s.Address, "/agents/" + s.agent + "/plugins": s.Agents[0].Address} {
		var plugins []struct{ PID int }
		must(p.t, cluster.GetJSON(address, "/plugins", &plugins))
		process := fmt.Sprintf("Process %d,", plugins[len(plugins)-1].PID)
		p.visit(path, process)
		p.confirm("Reload")
		p.hides(process)
		p.shows("Ready")
	}
}

func (s *scene) teardown(p *page) {
	p.visit("/frameworks/"+s.batch.ID.GetValue(), "report-1 Running")
	p.confirm("Tear down")
	p.shows("nightly Completed", "report-1 Killed")
	p.visit("/frameworks?state=completed", "nightly Completed")
	p.hides("shop")
}

func (s *scene) masterRestart(p *page) {
	p.visit(taskPath(s.shop, "orders")+"/logs", "ready")
	s.Master.Kill()
	p.shows("No connection to the leading master")
	p.click("Kill")
	p.until("(document.querySelector('dialog .danger').click(), true)")
	p.until("document.querySelector('dialog .notice')")
	p.click("Cancel")
	s.Master.Start()
	s.Wait()
	p.hides("No connection")
	p.shows("order 1 ")
	p.shows(fmt.Sprintf("order %d ", strings.Count(p.text(), "order ")+1))
	p.visit("/", "frameworks are disconnected")
}

func (s *scene) lostAgent(p *page) {
	p.visit("/")
	s.Agents[1].Kill()
	p.shows("Problem: on node-2: the agent is disconnected")
	p.photograph("problems")
	p.click("Problem:")
	p.shows("node-2 Disconnected")
	p.click("node-2")
	p.confirm("Mark as gone")
	p.shows("No such agent")
	s.Agents[1].Start() // it ends its tasks, and then itself
	s.Agents[1].Wait()
	s.Agents = s.Agents[:1]
}
