package main

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/resource"
)

func TestAgentHasRoomForAllTasks(t *testing.T) {
	const tasks = 5000
	has, err := resource.Parse(resourcesFor(tasks), "*")
	if err != nil || has.Amount("cpus").Float() < tasks*taskCPUs || has.Amount("mem").Float() < tasks*taskMem {
		t.Errorf("the agent has %v: %v", has, err)
	}
}
