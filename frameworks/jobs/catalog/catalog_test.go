package catalog

import (
	"strings"
	"testing"
)

func TestShippedPackagesAreValid(t *testing.T) {
	t.Parallel()
	names, err := Catalog("").Names(t.Context())
	if err != nil || len(names) == 0 {
		t.Fatal(names, err)
	}
	for _, name := range names {
		f, err := Catalog("").Get(t.Context(), name)
		if err != nil {
			t.Fatal(err)
		}
		values := map[string]string{}
		for _, v := range f.Variables {
			if v.Default == nil {
				values[v.Name] = "x"
			}
		}
		jobs, err := f.Jobs(values)
		if err != nil || f.Description == "" || strings.Split(jobs[0].Name, "/")[0] != name {
			t.Errorf("%s: %v", name, err)
		}
		for _, s := range jobs {
			for _, p := range s.Task.Ports {
				if !p.Private {
					t.Errorf("%s publishes its port %s by default", s.Name, p.Name)
				}
			}
		}
	}
}
