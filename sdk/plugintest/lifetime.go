package plugintest

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	isolatorv1 "github.com/mezzo-cluster/mezzo/sdk/proto/mezzo/isolator/v1"
)

// stops waits until the launcher's Wait call has delivered its result on the channel.
func (p *ablePlugin) stops(wait <-chan waited, what string) {
	p.bench.eventually(what, func() bool { return len(wait) > 0 })
}

func checkNesting(p *ablePlugin) {
	p.needsRoot()
	parent := p.plan("", func(s *isolatorv1.Spec) { s.Idle = true })
	parent.request.Plan = &isolatorv1.Plan{Hostname: "kit-parent", Namespaces: []*isolatorv1.Namespace{{Type: "uts"}, {Type: "network"}}}
	p.run(parent)
	nested := func(line string) *launched {
		return p.plan(line, func(s *isolatorv1.Spec) { s.Container.Parent, s.Labels = parent.GetId(), nil })
	}
	brief := p.run(nested(`uname -n; exit 3`))
	p.prints(brief, "kit-parent\n")
	p.ends(brief, p.begin(brief), 3, 0)
	var networks []string
	var waits []<-chan waited
	for range 2 {
		c := p.run(nested(`readlink /proc/self/ns/net; exec sleep 1000`))
		p.bench.eventually("a nested container's command is running", func() bool { return c.output("stdout") != "" })
		networks = append(networks, c.output("stdout"))
	}
	if own, _ := os.Readlink("/proc/self/ns/net"); networks[0] != networks[1] || networks[0] == own+"\n" {
		p.bench.errorf("the nested containers are in the networks %q, want their parent's; the machine's is %s", networks, own)
	}
	p.restart()
	for _, c := range []*launched{parent, p.containers[2], p.containers[3]} {
		waits = append(waits, p.begin(c))
	}
	p.runs(waits[0])
	p.signal(parent, sigTerm)
	for _, wait := range waits {
		p.stops(wait, "an idle container and those in it have ended after a signal")
	}
}

func checkGrace(p *ablePlugin) {
	// The worker is in the background, so it doesn't end with the command.
	worker := `(trap 'echo asked; ` + untilTouched("finish") + `echo finished; exit' TERM; echo running; while [ -e stdout ]; do sleep 0.02; done) & `
	asked, told := p.run(p.plan(worker+"exec sleep 1000")), p.run(p.plan(worker+untilTouched("leave")+"exit 3"))
	for _, c := range []*launched{asked, told} {
		p.prints(c, "running\n")
		wait := p.begin(c)
		p.send(c, &isolatorv1.SignalRequest{Signal: sigTerm, Grace: true, Told: c == told})
		if p.runs(wait); c == told {
			p.prints(c, "running\n")
			p.touch(c, "leave")
		}
		p.prints(c, "running\nasked\n")
		if p.runs(wait); c == told {
			p.signal(c, sigKill)
			p.stops(wait, "SIGKILL has ended a grace period")
			continue
		}
		p.touch(c, "finish")
		p.ends(c, wait, 0, sigTerm)
		p.prints(c, "running\nasked\nfinished\n")
	}
}

func checkSecrets(p *ablePlugin) {
	secret := rand.Text()
	c := p.plan(`[ "$SECRET" = "$(printf '` + secret + `\377')" ] && echo same || echo changed; exec sleep 1000`)
	c.request.Command.Env = append(c.request.Command.Env, []byte("SECRET="+secret+"\xff"))
	p.prints(p.run(c), "same\n")
	p.keeps(c, secret)
}

// keeps checks that secret doesn't appear in any file in the plugin's data folder or the container's sandbox.
func (p *ablePlugin) keeps(c *launched, secret string) {
	forms := []string{secret}
	for shift := range 3 { // the secret's base64 form depends on its offset in the encoded data
		forms = append(forms, base64.StdEncoding.EncodeToString([]byte(secret[shift:shift+18])))
	}
	for _, top := range []string{p.dir, c.sandbox} {
		_ = filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.Type().IsRegular() {
				return nil //nolint:nilerr // files can be deleted during the walk
			}
			text, _ := os.ReadFile(path) // the file may have been deleted by now
			for _, form := range forms {
				if bytes.Contains(text, []byte(form)) {
					p.bench.errorf("the file %s has the command's secret", path)
				}
			}
			return nil
		})
	}
}

func checkRotation(p *ablePlugin) {
	c := p.plan(`for digit in 1 2 3; do yes $digit | head -n 500; done`)
	c.request.Rotation = &isolatorv1.Rotation{Size: 1000, Files: 1}
	p.ends(p.run(c), p.begin(c), 0, 0)
	for name, want := range map[string]string{"stdout": "3\n", "stdout.1": "2\n", "stdout.2": ""} {
		if got := c.output(name); got != strings.Repeat(want, 500) {
			p.bench.errorf("%s has %d bytes that start with %.2q, want 500 times %q", name, len(got), got, want)
		}
	}
}

func checkHold(p *ablePlugin) {
	held := make(chan net.Conn, 1)
	c := p.plan("exec sleep 1000")
	c.request.Hold = p.listen(p.bench.dataDir(), "hold", func(conn net.Conn) { held <- conn })
	p.run(c)
	select {
	case conn := <-held:
		p.restart()
		_ = conn.SetReadDeadline(time.Now().Add(100 * time.Millisecond))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			p.bench.errorf("the connection ended with the plugin: %v", err)
		}
	case <-time.After(p.bench.Timeout):
		p.bench.errorf("the launcher didn't connect to the socket")
	}
}

func checkStates(p *ablePlugin) {
	ended, runs, held := p.run(p.plan("exit 3")), p.run(p.plan("exec sleep 1000")), p.create(p.plan("echo ran"))
	p.ends(ended, p.begin(ended), 3, 0)
	p.restart()
	ctx, cancel := p.bench.call()
	defer cancel()
	response, err := p.runtime.State(ctx, &isolatorv1.StateRequest{Containers: []*isolatorv1.Container{ended.Container, runs.Container, held.Container, p.newContainer()}})
	states := response.GetStates()
	if p.must("State", err); len(states) != 4 {
		p.bench.fatalf("State returns %d states for 4 containers", len(states))
	}
	for i, what := range []string{"has ended with 3", "is running", "wasn't started", "is unknown"} {
		if s := states[i]; s.GetStarted() != (i < 2) || (s.GetExit() != nil) != (i == 0) || i == 0 && s.GetExit().GetCode() != 3 {
			p.bench.errorf("State returns {%v} for a container that %s", s, what)
		}
	}
}

func checkOwnLimits(p *ablePlugin) {
	c := p.run(p.plan("exec sleep 1000"))
	ctx, cancel := p.bench.call()
	defer cancel()
	_, err := p.client.Update(ctx, &isolatorv1.UpdateRequest{OperationId: rand.Text(), Container: c.Container, Resources: c.request.GetSpec().GetResources()})
	p.must("Update", err)
	response, err := p.client.Usage(ctx, &isolatorv1.UsageRequest{Containers: []*isolatorv1.Container{c.Container}})
	if p.must("Usage", err); response.GetUsages()[c.GetId()] == nil {
		p.bench.errorf("Usage leaves out a running container")
	}
}
