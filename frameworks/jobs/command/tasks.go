package command

import (
	"cmp"
	"slices"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

// printTasks lists the tasks of each instance that has init steps or sidecars.
func printTasks(s api.Status) {
	var rows [][]any
	for _, i := range s.Instances {
		if !slices.ContainsFunc(i.Containers, func(c job.ContainerState) bool { return c.Lifecycle != "" }) {
			continue
		}
		for _, c := range i.Containers {
			rows = append(rows, []any{i.TaskID(c.Name), cmp.Or(c.Lifecycle, "main"), stateOfTask(c), clock(c.Since)})
		}
	}
	printTable("\nTASK LIFECYCLE STATE SINCE", rows, func(row []any) []any { return row })
}

func stateOfTask(c job.ContainerState) string {
	switch {
	case c.TaskState == "TASK_KILLED":
		return string(job.Stopped)
	case c.Phase == job.Running && c.Healthy != nil && !*c.Healthy:
		return "not healthy"
	}
	return string(c.Phase)
}
