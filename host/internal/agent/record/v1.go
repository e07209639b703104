package record

import "github.com/mezzo-cluster/mezzo/internal/encoding/protofield"

// taskV1 is the first version of Task. It also described the executor, which had the task's id, and the container.
type taskV1 struct {
	container, directory string
	info                 []byte
}

func (t *taskV1) fields() map[protofield.Number]any {
	return map[protofield.Number]any{1: &t.container, 2: &t.directory, 3: &t.info}
}

// readTaskV1 reads a task of the first version as a task, an executor and a container.
func (r *reading) readTaskV1(t *pieces, data []byte) error {
	var old taskV1
	if err := read(data, old.fields()); err != nil {
		return err
	}
	t.Task, t.found = Task{Executor: t.ID, Info: old.info}, true
	r.contents.Executors[ExecutorID{t.Framework, t.ID}] = Executor{Container: old.container}
	if old.container != "" {
		r.contents.Containers[old.container] = Container{
			Framework: t.Framework, Executor: t.ID, ID: old.container, Directory: old.directory,
		}
	}
	return nil
}
