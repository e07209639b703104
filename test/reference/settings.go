package main

import (
	"cmp"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/daemon"
	"github.com/mezzo-cluster/mezzo/host/hosttest"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
)

// settings generates the settings tables for masters, agents and job schedulers.
func settings() parts {
	p := parts{"kinds": kinds()}
	for _, b := range hosttest.ConfigBlocks() {
		if len(b.Attributes) > 0 {
			p[b.Name] = daemonBlock(b)
		}
	}
	p.addHCL(dirOf(reflect.TypeFor[daemon.Config]()), "daemon.Config", &daemon.Config{Teams: []daemon.Team{{Name: "sample"}}})
	return p
}

func daemonBlock(b hosttest.ConfigBlock) string {
	v := reflect.ValueOf(b.Defaults).Elem()
	s, names, fields := readSource(dirOf(v.Type())), map[string]string{}, map[string]field{}
	for _, a := range b.Attributes {
		require(a.Value != nil, "%s: %s doesn't say where it's stored: set `to` in its field", b.Name, a.Name)
		for _, f := range s[v.Type().String()] {
			if f.name != "" && v.FieldByName(f.name).Addr().Pointer() == reflect.ValueOf(a.Value).Pointer() {
				names[f.name], fields[a.Name] = a.Name, f
			}
		}
	}
	var all []setting
	for _, a := range b.Attributes {
		value := reflect.ValueOf(a.Value).Elem()
		one := setting{name: a.Name, required: a.Required, doc: fields[a.Name].description(names)}
		one.kind, one.value = cmp.Or(short(a.Kind), kindOf(value.Type().String())), literal(value)
		if bytes, ok := value.Interface().(int64); ok { // in the configuration, every int64 is a size in bytes
			one.kind, one.value = "size", size(bytes)
		}
		all = append(all, one)
	}
	return settingsTable(b.Name, all)
}

// literal formats a value as HCL. It returns "" for a nil or empty value.
func literal(v reflect.Value) string {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Invalid:
		return ""
	case reflect.String, reflect.Slice, reflect.Map:
		if v.Len() == 0 {
			return ""
		}
		return strings.ReplaceAll(fmt.Sprintf("%q", v.Interface()), `" "`, `", "`)
	}
	if d, ok := v.Interface().(time.Duration); ok {
		return strconv.Quote(short(d.String()))
	}
	return fmt.Sprint(v.Interface())
}

// short drops trailing zero units from a formatted duration, so that "1h0m0s" becomes "1h".
func short(text string) string { return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(text) }

func size(bytes int64) string {
	unit := ""
	for _, next := range []string{"KiB", "MiB", "GiB", "TiB"} {
		if bytes != 0 && bytes%1024 == 0 {
			bytes, unit = bytes/1024, next
		}
	}
	if unit == "" {
		return fmt.Sprint(bytes)
	}
	return fmt.Sprintf(`"%d%s"`, bytes, unit)
}

func kinds() string {
	var rows [][]string
	for _, name := range kind.Names() {
		k, _ := kind.Find(name)
		daemons, many := "masters and agents", "any number"
		switch {
		case !k.Agent:
			daemons = "masters"
		case !k.Master:
			daemons = "agents"
		}
		if k.Single {
			many = "at most one"
		}
		rows = append(rows, []string{code(name), daemons, many, code(literal(reflect.ValueOf(k.Timeout)))})
	}
	return table([]string{"Kind", "Runs in", "How many", "Default `timeout`"}, rows)
}
