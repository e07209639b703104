package migrate

import (
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mezzo-cluster/mezzo/internal/display"
)

// policies decide as Mesos does, once the ACLs are added as their data.
//
//go:embed policies
var policies embed.FS

// aclList describes a list in the ACLs: the name of its entries' second entity, and the field that this is compared with.
type aclList struct{ List, Entity, Field string }

func aclLists() map[string]aclList {
	var actions map[string][]aclList
	table, _ := policies.ReadFile("policies/actions/data.json") // embedded and tested
	_ = json.Unmarshal(table, &actions)
	lists := map[string]aclList{}
	for _, l := range slices.Concat(slices.Collect(maps.Values(actions))...) {
		lists[l.List] = l
	}
	return lists
}

func (m *Migration) acls(value string) error {
	if !m.usesACLs() {
		return nil
	}
	var all map[string]json.RawMessage
	if err := decode(value, &all); err != nil {
		return err
	}
	lists := aclLists()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if err := checkList(name, string(all[name]), lists); err != nil {
			m.say(Mistake, "acls", "%s: %s", name, err)
		}
	}
	if all["register_agents"] != nil || string(all["permissive"]) == "false" && m.options.Daemon == "master" {
		m.say(Changed, "acls", "register_agents has no effect: with TLS, the agents that have a certificate can join")
	}
	m.say(Changed, "acls", "teardown_frameworks also decides about `mezzo kill`. Only the admins in data.json may do what Mesos has no ACL for")
	folder := filepath.Dir(filepath.Dir(m.add("policies/acls/data.json", []byte(value+"\n"), 0o644)))
	m.set(opa+"/config/policies", folder)
	return fs.WalkDir(policies, ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := policies.ReadFile(path)
		m.add(path, content, 0o644)
		return err
	})
}

// checkList is stricter than Mesos, which ignores names that it doesn't know, and then allows what they should deny.
func checkList(name, value string, lists map[string]aclList) error {
	if name == "permissive" {
		return decode(value, new(bool))
	}
	l, ok := lists[name]
	if !ok {
		return fmt.Errorf("there is no such list%s", display.Suggest(name, append(slices.Sorted(maps.Keys(lists)), "permissive")))
	}
	var entries []map[string]entity
	if err := decode(value, &entries); err != nil {
		return err
	}
	for i, e := range entries {
		if len(e) != 2 || e["principals"] == nil || e[l.Entity] == nil {
			return fmt.Errorf("entry %d must have principals and %s, and nothing else", i+1, l.Entity)
		}
		if err := errors.Join(e["principals"].check(true), e[l.Entity].check(l.Field != "")); err != nil {
			return fmt.Errorf("entry %d: %w", i+1, err)
		}
	}
	return nil
}

// entity isn't a struct, because the case of its names matters.
type entity map[string]json.RawMessage

// check returns an error if the entity is invalid. some says whether it may list values.
func (e entity) check(some bool) error {
	kind := "SOME"
	for name, value := range e {
		into := map[string]any{"type": &kind, "values": new([]string)}[name]
		if into == nil || json.Unmarshal(value, into) != nil {
			return fmt.Errorf("%q is neither a type nor a list of values", name)
		}
	}
	allowed := []string{"ANY", "NONE"}
	if some {
		allowed = append(allowed, "SOME")
	}
	if !slices.Contains(allowed, kind) {
		return fmt.Errorf("the type is %q, and must be %s", kind, strings.Join(allowed, " or "))
	}
	return nil
}
