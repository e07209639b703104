package jobfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// render renders a template. The job "web" has n endpoints, and other jobs have none.
func render(source string, n int) (string, error) {
	t, err := ParseTemplate("t.tpl", source)
	if err != nil {
		return "", err
	}
	return t.Render(func(name string) (all []Endpoint) {
		for i := 0; i < n && name == "web"; i++ {
			ports := []job.BoundPort{{Name: "http", Number: 8000 + i}, {Name: "admin-ui", Number: 9000 + i}}
			all = append(all, Endpoint{Instance: fmt.Sprint("web.", i), Address: fmt.Sprint("10.0.0.", i), Index: i, Ports: ports})
		}
		return all
	})
}

func TestTemplates(t *testing.T) {
	t.Parallel()
	for source, want := range map[string]string{
		"": "",
		"proxy_set_header Host $host; $${PORT} 100%":                                         "proxy_set_header Host $host; ${PORT} 100%",
		"%{ for e in endpoints(\"web\") ~}\nserver ${e.address}:${e.port};\n%{ endfor ~}\n":  "server 10.0.0.0:8000;\nserver 10.0.0.1:8001;\n",
		`${join(",", [for e in endpoints("web") : e.ports["admin-ui"] if e.index > 0])}`:     "9001",
		`${join(" ", [for n, e in endpoints("web") : "${n + 1}=${e.instance}"])}`:            "1=web.0 2=web.1",
		`${endpoints("web")[1].ports.http}`:                                                  "8001",
		`${(length(endpoints("web")) * 2) + -1}`:                                             "3",
		`%{ if length(endpoints("db")) > 0 }${endpoints("db")[0].port}%{ else }no%{ endif }`: "no",
		`%{ for name, port in endpoints("web")[0].ports }${name}=${port} %{ endfor }`:        "admin-ui=9000 http=8000 ",
	} {
		if got, err := render(source, 2); got != want || err != nil {
			t.Errorf("%s: got %q, %v; want %q", source, got, err, want)
		}
	}
	const line = `%{ for e in endpoints("web") }%{ if e.index >= 0 }server s${e.index} ${e.address}:${e.ports.http} check%{ endif }%{ endfor }`
	if got, err := render(line, 2000); strings.Count(got, "server") != 2000 {
		t.Errorf("2,000 endpoints: %v", err)
	}
}

func TestBadTemplates(t *testing.T) {
	t.Parallel()
	loops := func(depth int, body string) string {
		return strings.Repeat(`%{ for e in endpoints("web") }`, depth) + body + strings.Repeat("%{ endfor }", depth)
	}
	doubling := func(body string) (text string) {
		for n := range 60 {
			text += fmt.Sprintf("%%{ for x%d in [%s] }", n+1, strings.ReplaceAll(body, "x", fmt.Sprint("x", n)))
		}
		return `%{ for x0 in ["12345"] }` + text + strings.Repeat("%{ endfor }", 61)
	}
	for _, test := range []struct{ source, want string }{
		{"a\nb ${1 +}", "t.tpl:2,"},
		{"\n\n%{ for e in endpoints(\"web\") }", "t.tpl:3,"},
		{"listen ${PORT}", "t.tpl:1,10-14: there is no variable \"PORT\"; for the text ${PORT}, write $${PORT}"},
		{`${file("/etc/passwd")}`, "a template has the functions"},
		{`${endpoints()}`, "a template has the functions"},
		{`${endpoints("w${"eb"}")}`, "name of a job in quotes"},
		{`${endpoints("../other")}`, "can't be the name of a job"},
		{`${endpoints("web")[*].port}`, "can't have maps or [*]"},
		{`${length({a = 1})}`, "can't have maps"},
		{`${length({for e in endpoints("web") : e.index => e})}`, "can't make maps"},
		{"\n" + `${endpoints("db")[0].port}`, "t.tpl:2,"},
		{`a ${endpoints("web")[0].ports.grpc}`, `attribute named "grpc"`},
		{`${endpoints("web")}`, "can be printed"},
		{`${join(",", endpoints("web"))}`, "can be printed"},
		{`${length(3)}`, "needs a list"},
		{`${"\u0000"}`, "zero byte"},
		{`a ${1 / 0}`, "too many digits"},
		{`${"1e600000000" + 1}`, "too many digits"},
		{`${-"1p600000000"}`, "too many digits"},
		{`${[1]["1e600000000"]}`, "too many digits"},
		{`${[1]["${"1e"}600000000"]}`, "too many digits"},
		{`${1e600000000}`, "no exponent"},
		{`${length(true ? endpoints("web") : [])}`, "can only choose"},
		{"${" + strings.Repeat("(", 5000), "levels"},
		{loops(6, ""), "too many steps"},
		{loops(6, `${true ? "" : e.missing}`), "too many steps"},
		{loops(2, strings.Repeat("text", 10_000)), "too many steps"},
		{`${join("` + strings.Repeat("-", 10_000) + `", [for e in endpoints("web") : e.port])}`, "too long"},
		{doubling(`"${x}${x}"`), "too many steps"},
		{doubling(`[x, x]`), "nested too deeply"},
		{doubling(`x * x`), "too many digits"},
	} {
		if got, err := render(test.source, 100); err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%.100s: got %.100q, %.300v; want %q", test.source, got, err, test.want)
		}
	}
}

func TestFilesThatAreTemplates(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	write := func(name, text string) string {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	write("good.tpl", `${length(endpoints("web"))}`)
	write("bad.tpl", "one\ntwo ${")
	const good = `content = file("good.tpl"); template = true; `
	for _, test := range []struct{ kind, block, want string }{
		{"service", good, `[{f ${length(endpoints("web"))}   true restart }]`},
		{"batch", good, "true none }"},
		{"service", good + `on_change = "signal"`, "true signal SIGHUP}"},
		{"service", good + `signal = "SIGUSR2"`, "true signal SIGUSR2}"},
		{"service", `content = file("bad.tpl")`, "false  }"},
		{"service", `content = file("bad.tpl"); template = true`, "template bad.tpl:2,"},
		{"service", `content = "$${x}"; template = true`, "template f:1,"},
		{"service", `content = ""; on_change = "none"`, "need template = true"},
		{"service", good + `signal = "SIGKILL"`, "file.signal must be one of"},
		{"service", good + `signal = "SIGHUP"; on_change = "none"`, `signal needs on_change = "signal"`},
		{"batch", good + `on_change = "restart"`, "a batch job can't"},
	} {
		text := fmt.Sprintf(`job "a" {; type = %q; task {; command = "x"; file "f" {; %s; }; }; }`, test.kind, test.block)
		f, err := Open(write("job.hcl", strings.ReplaceAll(text, ";", "\n")))
		if err != nil {
			t.Fatal(err)
		}
		jobs, err := f.Jobs(nil)
		got := fmt.Sprint(err)
		if err == nil {
			got = strings.Replace(fmt.Sprint(jobs[0].Task.FileBlocks), " }]", "}]", 1) // drop the empty Base64 field
		}
		if !strings.Contains(got, test.want) {
			t.Errorf("%s: got %s, want %s", test.block, got, test.want)
		}
	}
}

// FuzzTemplate checks that rendering never panics, except for the deliberate panic that stops a template at its step limit.
func FuzzTemplate(f *testing.F) {
	f.Add(`%{ for n, e in endpoints("web") ~} ${e.ports["http"] % 7 > n ? join(",", [e.address, -n]) : length([])} %{ endfor }`)
	f.Fuzz(func(t *testing.T, source string) {
		if _, err := render(source, 3); err != nil && strings.HasPrefix(err.Error(), "t.tpl: runtime error") {
			t.Error(err)
		}
	})
}

func TestTemplatesListTheMasters(t *testing.T) {
	t.Parallel()
	template, err := ParseTemplate("t.tpl", `${join(",", masters())}`)
	if err != nil {
		t.Fatal(err)
	}
	var known []string
	template.Masters = func() []string { return known }
	if text, err := template.Render(nil); err == nil {
		t.Errorf("without any masters, the file would be %q", text)
	}
	known = []string{"a:5050", "b:5050"}
	if text, err := template.Render(nil); text != "a:5050,b:5050" {
		t.Errorf("got %q, %v", text, err)
	}
}
