package job

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// NameVariable is the environment variable that holds the stable DNS name of a service's instance.
const NameVariable = "MEZZO_NAME"

const (
	// maxMemberText limits the total size of a job's member variables after expansion, because each launch carries a copy of them.
	maxMemberText = 32 << 10
	maxDNSName    = 253
)

// Peers defines an environment variable that lists all indexes of a service, including the instance's own. If a service
// has such a variable, changing `count` replaces its instances. See docs/clustered.md.
type Peers struct {
	Variable string `json:"variable" hcl:"variable,label"`
	// Format is the text for each index, with the placeholders of `member_env`. By default, it's "{name}".
	Format string `json:"format,omitempty" hcl:"format,optional"`
	// Separator goes between the entries of the list. By default, it's a comma.
	Separator string `json:"separator,omitempty" hcl:"separator,optional"`
}

// placeholder matches placeholders such as {name}. Other braces, such as JSON's, are literal text.
var placeholder = regexp.MustCompile(`\{[a-z]+\}`)

// MemberDNSName returns the stable DNS name of an index, without its team and domain: 0.db.shop for index 0 of shop/db.
func MemberDNSName(name string, index int) string { return strconv.Itoa(index) + "." + DNSName(name) }

// ParseIndex parses the first label of a MemberDNSName. It accepts only the canonical form, so "01" is invalid.
func ParseIndex(label string) (index int, ok bool) {
	index, err := strconv.Atoi(label)
	return index, err == nil && index >= 0 && strconv.Itoa(index) == label
}

// NamesMembers reports whether any of the job's tasks has MemberEnv or Peers.
func (s *Spec) NamesMembers() bool {
	return s.anyTask(func(t *Task) bool { return len(t.MemberEnv)+len(t.Peers) > 0 })
}

func (s *Spec) anyTask(match func(*Task) bool) bool {
	return match(&s.Task) || slices.ContainsFunc(s.Task.Containers, func(c Container) bool { return match(&c.Task) })
}

// HasMembers reports whether the version is a service whose instances each have data of their own.
func (v *Version) HasMembers() bool {
	own := func(o Volume) bool { return o.Local() && (o.Anonymous || o.Exclusive() && !v.Shares().Peers) }
	return v.Spec.Type == Service && (v.Spec.Task.Resident() || v.Spec.Task.HasVolume(own))
}

// ListedPeers returns how many indexes the job's Peers variables list, or 0 if no task has Peers.
func (s *Spec) ListedPeers() int {
	if !s.anyTask(func(t *Task) bool { return len(t.Peers) > 0 }) {
		return 0
	}
	return *s.Count
}

// MemberVariables returns the values of the task's MemberEnv and Peers variables for an index. domain is the team's DNS domain.
func (s *Spec) MemberVariables(index int, domain string) map[string]string {
	fill := func(format string, index int) string {
		name := MemberDNSName(s.Name, index) + "." + domain
		return strings.NewReplacer("{name}", name, "{index}", strconv.Itoa(index), "{number}", strconv.Itoa(index+1)).Replace(format)
	}
	env := map[string]string{}
	for name, format := range s.Task.MemberEnv {
		env[name] = fill(format, index)
	}
	for _, list := range s.Task.Peers {
		texts := make([]string, *s.Count)
		for n := range texts {
			texts[n] = fill(list.format(), n)
		}
		env[list.Variable] = strings.Join(texts, list.separator())
	}
	return env
}

func (l Peers) format() string    { return cmp.Or(l.Format, "{name}") }
func (l Peers) separator() string { return cmp.Or(l.Separator, ",") }

// Reference returns the text that refers to a MemberEnv or Peers variable in Task.Args, such as "$(PEERS)".
func Reference(variable string) string { return "$(" + variable + ")" }

// FillReferences expands each $(NAME) in args from env. The scheduler does this itself because an image may have no shell.
func FillReferences(args []string, env map[string]string) []string {
	if len(env) == 0 {
		return args
	}
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(env)) {
		pairs = append(pairs, Reference(name), env[name])
	}
	filled, replacer := slices.Clone(args), strings.NewReplacer(pairs...)
	for n, arg := range args {
		filled[n] = replacer.Replace(arg)
	}
	return filled
}

func (s *Spec) checkMembers(p *problems) {
	size := s.Task.checkMemberVariables(p, s)
	for n := range s.Task.Containers {
		size += s.Task.Containers[n].Task.checkMemberVariables(p, s)
	}
	p.require(size <= maxMemberText, "member_env and peers could make more than %d KiB; let a large job find its peers as tasks.JOB",
		maxMemberText>>10)
}

// checkMemberVariables checks a task's MemberEnv and Peers, and returns an upper bound for their expanded size in bytes.
func (t *Task) checkMemberVariables(p *problems, s *Spec) (size int64) {
	if len(t.MemberEnv)+len(t.Peers) == 0 {
		return 0
	}
	if max(len(t.MemberEnv), len(t.Peers)) > maxBlocks {
		p.require(false, "there can be at most %d variables in member_env, and as many peers blocks", maxBlocks)
		return 0
	}
	p.require(s.Type == Service && !s.Task.IsPod(), "only a service can have member_env and peers")
	p.require(len(t.Peers) == 0 || s.Autoscale == nil, "peers doesn't go with autoscale, because each new count would replace all instances")
	seen, args := map[string]bool{}, strings.Join(t.Args, "\x00")
	check := func(name, format, separator string, count int) {
		p.variable(name)
		_, inEnv := t.Env[name]
		p.require(!inEnv && !seen[name], "the variable %.40q can be in only one of env, member_env and the peers blocks", name)
		seen[name] = true
		for _, found := range placeholder.FindAllString(format, -1) {
			known := found == "{name}" || found == "{index}" || found == "{number}"
			p.require(known, "the variable %.40q can use {name}, {index} and {number}, not %.40s", name, found)
		}
		each := len(format) + len(separator) + strings.Count(format, "{name}")*maxDNSName
		size += int64(each) * int64(min(count, MaxCount)) * int64(1+strings.Count(args, Reference(name)))
	}
	for _, name := range slices.Sorted(maps.Keys(t.MemberEnv)) {
		check(name, t.MemberEnv[name], "", 1)
	}
	for _, list := range t.Peers {
		check(list.Variable, list.format(), list.separator(), *s.Count)
	}
	return size
}
