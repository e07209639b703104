package job

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"
)

// specWith returns a small job with more fields, in the JSON of the API. Fields of the task are added to its command.
func specWith(t *testing.T, fields string) Spec {
	t.Helper()
	s := Spec{Name: "web", Task: Task{Command: "x"}}
	if err := json.Unmarshal([]byte("{"+fields+"}"), &s); err != nil {
		t.Fatalf("%s: %v", fields, err)
	}
	return s
}

func normalized(t *testing.T, fields string) Spec {
	t.Helper()
	s := specWith(t, fields)
	if err := s.Normalize(); err != nil {
		t.Fatal(err)
	}
	return s
}

// These are the defaults in docs/reference/job-file.md.
func TestDefaults(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		"": `type="service" count=1 task.cpus=0.1 task.mem=128 task.kill_timeout="10s" update.strategy="rolling" update.max_surge=1
			update.healthy_for="5s" update.drain="5s" update.max_failures=3 update.deadline="10m" update.auto_rollback=true
			restart.delay="1s" restart.factor=2 restart.max_delay="5m" restart.unreachable="0s"`,
		`"count": 0, "update": {"max_failures": 0, "auto_rollback": false}`: "count=0 update.max_failures=0 update.auto_rollback=false",

		`"type": "system"`:                                `update.max_surge=0 update.max_unavailable=1`,
		`"update": {"strategy": "canary"}`:                `update.canaries=1`,
		`"affinity": [{"attribute": "a", "is": "b"}]`:     `affinity[0].weight=50`,
		`"type": "batch", "cron": {"schedule": "@daily"}`: `cron.time_zone="UTC" cron.overlap="skip"`,
		`"task": {"port": [{"name": "http"}], "health": [{}]}`: `task.port[0].protocol="tcp" task.health[0].interval="2s"
			task.health[0].timeout="5s" task.health[0].grace="1m" task.health[0].failures=3`,
	} {
		s := normalized(t, fields)
		for setting := range strings.FieldsSeq(want) {
			if name, value, _ := strings.Cut(setting, "="); s.settings()[name] != value {
				t.Errorf("{%s}: %s is %s, want %s", fields, name, s.settings()[name], value)
			}
		}
		if again := s; again.Normalize() != nil || !reflect.DeepEqual(s, again) {
			t.Errorf("{%s}: normalizing again changes it to %+v", fields, again)
		}
	}
}

func TestInvalidSpecs(t *testing.T) {
	t.Parallel()
	const port = `"port": [{"name": "http"}]`
	for _, c := range [][2]string{
		{`"name": "Web"`, "lowercase"},
		{`"name": "a//b"`, "lowercase"},
		{`"type": "daemon"`, "type must be one of"},
		{`"count": -1`, "count must be between"},
		{`"type": "system", "count": 2`, "remove count"},
		{`"type": "system", "update": {"max_surge": 1}`, "remove max_surge"},
		{`"type": "system", "constraint": [{"attribute": "a", "max_per": 1}]`, "only is, like and unlike"},
		{`"type": "system", "at_most_one": true`, "only a service can have at_most_one"},
		{`"at_most_one": true, "update": {"strategy": "canary"}`, "needs a rolling update"},
		{`"at_most_one": true, "restart": {"unreachable": "1m"}`, "remove restart.unreachable"},
		{`"type": "batch", "rebalance": true`, "only services can rebalance"},
		{`"type": "batch", "update": {"strategy": "canary"}`, "only services have canary"},
		{`"type": "batch", "cron": {"schedule": "@daily", "time_zone": "Mars/Base"}`, "Mars/Base"},
		{`"type": "batch", "cron": {"schedule": ", * * * *"}`, "no minute"},
		{`"type": "batch", "cron": {"schedule": "* ,, * * *"}`, "no hour"},
		{`"cron": {"schedule": "@daily"}`, `cron needs type = "batch"`},
		{`"after": [` + strings.Repeat(`"a",`, maxBlocks) + `"a"]`, "at most 32"},
		{`"constraint": [{"attribute": "a", "is": "b", "same": true}]`, "needs one of"},
		{`"constraint": [{"attribute": "a", "is": "b", "weight": 1}]`, "only an affinity"},
		{`"affinity": [{"attribute": "a", "is": "b", "weight": 101}]`, "weight must be between"},
		{`"update": {"canaries": 1}`, "needs strategy"},
		{`"update": {"drain": "-1s"}`, "update.drain must be a duration"},
		{`"update": {"deadline": "` + strings.Repeat("0", 40) + `1s"}`, "update.deadline must be a duration"},
		{`"restart": {"retries": 1}`, "only batch jobs"},
		{`"restart": {"factor": 0.5}`, "restart.factor"},
		{`"task": {"command": ""}`, "needs command, args or image"},
		{`"task": {"args": ["x"]}`, "not both"},
		{`"task": {"privileged": true}`, "need an image"},
		{`"task": {"cpus": -1}`, "cpus must be"},
		{`"task": {"env": {"A=B": "c"}}`, "name of a variable"},
		{`"task": {"port": [{"name": "a", "static": 80}, {"name": "b", "static": 80}]}`, "of another"},
		{`"task": {"docker_parameters": ["net=host"], "image": "i", "port": [{"name": "a", "to": 80}]}`, "needs networks"},
		{`"task": {"volume": [{"path": "a"}]}`, "either host_path or name"},
		{`"task": {"secret": [{"name": "a", "env": "A", "file": "a"}]}`, "one of env, file and pull"},
		{`"task": {"secret": [{"name": "registry:ghcr.io", "env": "A"}]}`, "a task can't have the secret"},
		{`"task": {` + port + `, "health": [{}, {"command": "true"}]}`, "only the first"},
		{`"task": {` + port + `, "health": [{"port": "admin"}]}`, `port "admin" {}`},
		{`"task": {` + port + `, "health": [{"path": "x"}]}`, "must begin with /"},
		{`"task": {` + port + `, "health": [{"path": "/` + strings.Repeat("x", 2048) + `"}]}`, "up to 2048 bytes"},
		{`"task": {` + port + `, "ready": {"grace": "1s"}}`, "only a health check"},
	} {
		s := specWith(t, c[0])
		if err := s.Normalize(); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("{%s}: got %v, want %q", c[0], err, c[1])
		}
	}
}

// A time that doesn't exist is skipped, and one that exists twice is due twice.
func TestCronWhenClocksChange(t *testing.T) {
	t.Parallel()
	c := Cron{Schedule: "30 2 * * *", TimeZone: "Europe/Berlin"}
	for _, times := range [][]string{
		{"2030-03-29 12:00", "2030-03-30 01:30", "2030-04-01 00:30"},
		{"2030-10-26 12:00", "2030-10-27 00:30", "2030-10-27 01:30", "2030-10-28 01:30"},
	} {
		const layout = "2006-01-02 15:04"
		now, _ := time.Parse(layout, times[0])
		for _, want := range times[1:] {
			var err error
			if now, err = c.Next(now); err != nil || now.UTC().Format(layout) != want {
				t.Errorf("after %s: got %s, %v, want %s UTC", times[0], now.UTC(), err, want)
			}
		}
	}
}

// On the Chatham Islands, clocks go back from 3:45 to 2:45. A time in the past would make the job due again in every step.
func TestCronNeverGoesBack(t *testing.T) {
	t.Parallel()
	c, change := Cron{Schedule: "10 3 * * *", TimeZone: "Pacific/Chatham"}, time.Date(2027, 4, 3, 14, 0, 0, 0, time.UTC)
	if next, err := c.Next(change); err != nil || !next.Equal(change.Add(25*time.Minute)) {
		t.Errorf("after %s: got %s, %v, want 25 minutes later", change, next, err)
	}
}

func TestDiff(t *testing.T) {
	t.Parallel()
	version := func(fields, secret string) *Version {
		return &Version{Spec: normalized(t, fields), Secrets: map[string][]byte{"key": []byte(secret)}}
	}
	long := strings.Repeat("x", 200)
	from := version(`"task": {"env": {"A": "1"}, "files": {"f": "`+long+`old"}}`, "hunter2")
	to := version(`"count": 2, "task": {"env": {"B": "2"}, "files": {"f": "`+long+`new"}}`, "hunter3")
	want := []string{
		"count: 1 -> 2", `secret "key": another value`, `task.env.A: "1" -> none`, `task.env.B: none -> "2"`,
		fmt.Sprintf(`task.files.f: ...%sold" -> ...%[1]snew"`, long[:20]),
	}
	if got := Diff(from, to); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := Diff(to, to); len(got) > 0 {
		t.Errorf("a version differs from itself: %q", got)
	}
}

func TestDiffCutsLongNames(t *testing.T) {
	t.Parallel()
	name := strings.Repeat("A", 1000)
	got := Diff(&Version{}, &Version{Spec: Spec{Task: Task{Env: map[string]string{name: "1"}}}})
	if want := []string{("task.env." + name)[:200] + `: none -> "1"`}; !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestApply(t *testing.T) {
	t.Parallel()
	describe := func(s *State) string {
		text := fmt.Sprintf("%s %s", s.Framework, s.Secrets)
		for _, j := range s.Jobs() {
			text += fmt.Sprintf(" %s: version %d, %d of %d", j.Name, j.Current().Number, len(s.Instances(j.Name)), j.Wanted)
		}
		return text
	}
	first := NewState().Apply(Change{
		Framework: new("f"), Secrets: map[string][]byte{"a": []byte("1"), "b": []byte("2")},
		Jobs:      []*Job{{Name: "web", Versions: []*Version{{Number: 7}}}, {Name: "web/db", Versions: []*Version{{Number: 1}}}},
		Instances: []*Instance{{ID: "1", Job: "web", Phase: Running}, {ID: "2", Job: "web", Phase: Starting}, {ID: "3", Job: "web/db", Phase: Running}},
	})
	second := first.Apply(Change{
		Secrets: map[string][]byte{"a": nil}, Jobs: []*Job{{Name: "web", Wanted: 2}}, Removed: []string{"web/db"},
		Instances: []*Instance{{ID: "1", Job: "web", Phase: Failed}, {ID: "3", Job: "web/db", Phase: Stopped}},
	})
	for _, c := range []struct {
		state *State
		want  string
	}{
		{first, "f map[a:1 b:2] web: version 7, 2 of 0 web/db: version 1, 1 of 0"},
		{second, "f map[b:2] web: version 7, 1 of 2"},
		{NewState().Apply(second.Export()), "f map[b:2] web: version 7, 1 of 2"},
	} {
		if got := describe(c.state); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
