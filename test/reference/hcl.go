package main

import (
	"cmp"
	"reflect"
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/jobfile"
)

// jobFile generates the tables for job files and pod files. Together, the sample jobs use every block that has defaults.
func jobFile() parts {
	p, run := parts{}, job.Task{Command: "true"}
	served := job.Task{Command: "true", Ports: []job.Port{{Name: "http"}}, Health: []job.Check{{}}}
	p.addHCL(dirOf(reflect.TypeFor[job.Spec]()), "job.Spec",
		&job.Spec{Name: "service", Task: served, Affinities: []job.Constraint{{Attribute: "rack", Is: "r1"}}},
		&job.Spec{Name: "canary", Task: run, Update: &job.Update{Strategy: job.Canary}},
		&job.Spec{Name: "scaled", Task: run, Autoscale: &job.Autoscale{Max: 2, CPU: 70}},
		&job.Spec{Name: "cron", Task: run, Type: job.Batch, Cron: &job.Cron{Schedule: "@daily"}})
	p.addHCL(dirOf(reflect.TypeFor[jobfile.File]()), "jobfile.File")
	p.addHCL(dirOf(reflect.TypeFor[jobfile.File]()), "jobfile.TaskBlock")
	p.addHCL(podFileDir, "cli.podFile")
	return p
}

type normalizer interface{ Normalize() error }

// addHCL generates a reference table for a struct with hcl tags, and one for each nested block. Each is named after its Go type. To
// find the defaults, addHCL calls Normalize on each sample. A field's default is the first value that Normalize fills in for it.
func (p parts) addHCL(dir, root string, samples ...normalizer) {
	defaults := map[string]string{}
	for _, sample := range samples {
		given := values(sample)
		check(sample.Normalize())
		for key, value := range values(sample) {
			if given[key] == "" && defaults[key] == "" {
				defaults[key] = value
			}
		}
	}
	p.addHCLBlock(readSource(dir), root, defaults)
}

// values returns the nonempty attributes of a struct and its blocks, formatted as HCL and keyed by PACKAGE.TYPE.FIELD.
func values(root any) map[string]string {
	all := map[string]string{}
	var visit func(v reflect.Value)
	visit = func(v reflect.Value) {
		switch v = reflect.Indirect(v); v.Kind() {
		case reflect.Slice:
			for _, element := range v.Seq2() {
				visit(element)
			}
		case reflect.Struct:
			for f, value := range v.Fields() {
				if strings.HasSuffix(f.Tag.Get("hcl"), ",block") {
					visit(value)
				} else if !value.IsZero() {
					all[v.Type().String()+"."+f.Name] = literal(value)
				}
			}
		}
	}
	visit(reflect.ValueOf(root))
	return all
}

func (p parts) addHCLBlock(s source, name string, defaults map[string]string) {
	names := map[string]string{}
	for _, f := range s[name] {
		names[f.name], _, _ = strings.Cut(f.tag.Get("hcl"), ",")
	}
	var all []setting
	for _, f := range s[name] {
		_, option, _ := strings.Cut(f.tag.Get("hcl"), ",")
		if names[f.name] == "" || option == "label" {
			continue
		}
		one := setting{name: names[f.name], kind: kindOf(f.goType), value: defaults[name+"."+f.name], doc: f.description(names), required: option == ""}
		one.value = cmp.Or(one.value, map[string]string{"bool": "false", "int": "0", "float64": "0"}[f.goType])
		if option == "block" {
			one.name, one.kind = blockName(one.name, hclLabel(s[f.base])), f.blockKind()
			one.required = !strings.ContainsAny(f.goType, "*[")
			p.addHCLBlock(s, f.base, defaults)
		}
		all = append(all, one)
	}
	require(len(all) > 0, "found no struct %s with hcl tags", name)
	p[name] = settingsTable(name, all)
}

func hclLabel(fields []field) string {
	for _, f := range fields {
		if label, ok := strings.CutSuffix(f.tag.Get("hcl"), ",label"); ok {
			return label
		}
	}
	return ""
}
