package census

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/master"
)

// A tenant can fill one agent after another, and leave a single task on each.
func TestLayoutFreesTheRoomOfEndedTasks(t *testing.T) {
	var l Layout
	tasks := make([]*Task, 1000)
	for i := range tasks {
		tasks[i] = &Task{Task: &master.Task{Agent: "x"}, Health: "running"}
		l.addTask(tasks[i], 1)
	}
	for _, task := range tasks[1:] {
		l.addTask(task, -1)
	}
	if left := l.Of("x").Tasks["x"]; len(left) != 1 || left[0] != tasks[0] || cap(left) > 8 {
		t.Errorf("got %d tasks and room for %d, want only the first task", len(left), cap(left))
	}
}
