package migrate

import (
	"cmp"
	"path"
	"strings"
)

// rule says what becomes of a flag.
type rule struct {
	outcome Outcome
	note    string
	// convert checks the flag's value and returns that of the attribute.
	convert converter
	// target is the path of the attribute. If it ends with a slash, the attribute has the flag's name.
	target string
	// apply does what one attribute can't.
	apply func(m *Migration, value string) error
	// needs is a block without which the flag has no effect.
	needs string
	// harmless is a value with which the flag asks for what Mezzo does anyway.
	harmless string
	// document is set if the value is JSON or the path of a file with JSON.
	document bool
}

// table has rules for lists of flags, which are separated by spaces.
type table map[string]rule

func to(target string, convert converter) rule {
	r := rule{outcome: Carried, target: target, convert: convert}
	if strings.HasPrefix(target, "plugin isolator ") {
		r.needs = path.Dir(target)
	}
	return r
}

// same is for a flag that has the same name in the daemon's block.
func same(convert converter) rule { return to("/", convert) }

// partOf is for a flag that is converted together with others.
func partOf(note string, check converter) rule {
	return rule{outcome: Carried, note: note, convert: check}
}

func by(apply func(*Migration, string) error, note string) rule {
	return rule{outcome: Carried, note: note, apply: apply, convert: text}
}

func changed(note string) rule  { return rule{outcome: Changed, note: note} }
func toDo(note string) rule     { return rule{outcome: ToDo, note: note} }
func obsolete(note string) rule { return rule{outcome: NoEquivalent, note: note} }

func (r rule) but(note string) rule {
	r.outcome, r.note = Changed, note
	return r
}

func (r rule) json() rule {
	r.document = true
	return r
}

func (r rule) in(block string) rule {
	r.needs = block
	return r
}

func rulesOf(daemon string) map[string]rule {
	tables := []table{commonFlags, masterFlags}
	if daemon == "agent" {
		tables = []table{commonFlags, agentFlags, isolatorFlags}
	}
	rules := map[string]rule{}
	for _, t := range tables {
		for names, r := range t {
			for name := range strings.FieldsSeq(names) {
				rules[name] = r
			}
		}
	}
	return rules
}

// convert applies a flag's rule, and reports the outcome.
func (m *Migration) convert(name string) {
	r, ok := m.rules[name]
	if !ok {
		r = obsolete("a setting of libprocess")
	}
	switch {
	case r.needs != "" && m.find(r.needs, false) == nil:
		m.say(Changed, name, "left out, because its isolator isn't in use")
		return
	case r.harmless != "" && strings.EqualFold(r.harmless, m.value(name)):
		m.say(Carried, name, "needs no setting")
		return
	case r.convert == nil:
		m.say(r.outcome, name, "%s", r.note)
		return
	}
	value, err := r.convert(m.value(name))
	if err == nil && r.apply != nil {
		err = r.apply(m, m.value(name))
	}
	if m.failed(name, "", err) {
		return
	}
	if strings.HasSuffix(r.target, "/") {
		r.target += name
	}
	if r.target != "" {
		m.set(r.target, value)
	}
	note := cmp.Or(r.note, describe(r.target))
	if note == name {
		note = "Mezzo's setting has the same name"
	} else if r.outcome == Carried {
		note = "becomes " + note
	}
	m.say(r.outcome, name, "%s", note)
}
