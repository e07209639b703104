package main

import (
	"strings"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// skipPulledBuilds removes the builds of the tasks that also name an image, which agents pull.
func skipPulledBuilds(jobs []job.Spec) {
	var names []string
	for n := range jobs {
		for _, t := range jobs[n].Task.WithBuild() {
			if t.Image != job.UnbuiltImage {
				t.Build, names = nil, append(names, jobs[n].Name)
			}
		}
	}
	if len(names) > 0 {
		warn("note: agents pull the image of %s; to build it instead, pass --build", strings.Join(names, ", "))
	}
}
