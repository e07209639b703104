package linkv1

import (
	"slices"

	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
)

// MaxStatuses is how many bytes of a task's statuses the master keeps. The IDs of the task and the agent don't count.
const MaxStatuses = 3072

// Field numbers of TaskStatus.
const (
	statusTask, statusState, statusMessage, statusAgent, statusExecutor      = 1, 2, 4, 5, 7
	statusUUID, statusLabels, statusContainer, statusCheck, statusLimitation = 11, 12, 13, 15, 16
)

// BriefStatuses returns what the master would keep of a task's encoded statuses, which must have no data. Both lists are oldest first.
//
// A tenant can store tens of MB of statuses on each agent. If all agents reported those, a failover could take minutes.
func BriefStatuses(task string, all [][]byte) [][]byte {
	var kept [][]byte
	var later uint64
	room := MaxStatuses
	for _, status := range slices.Backward(all) {
		state, size := measureStatus(task, status)
		if kept != nil && state == later {
			continue
		}
		if size > MaxStatuses {
			status = withoutDetails(cutMessage(status, MaxStatuses/2))
			_, size = measureStatus(task, status)
		}
		if room -= size; room < 0 {
			break
		}
		kept, later = append(kept, status), state
	}
	slices.Reverse(kept)
	return kept
}

// measureStatus returns a status's state, and how much it counts toward MaxStatuses.
func measureStatus(task string, status []byte) (state uint64, size int) {
	size = len(status)
	for f := protofield.Scan(status); f.Next(); {
		switch {
		case f.Number == statusState:
			state = f.Varint()
		case f.Number == statusTask, f.Number == statusAgent, f.Number == statusExecutor && string(protofield.Find(f.Bytes(), 1)) == task:
			size -= len(f.Whole)
		}
	}
	return state, size
}

// TrimStatus shortens an encoded status to about room bytes. It keeps the task's addresses if they fit. It decodes nothing, so it's fast even
// for a status with many labels.
func TrimStatus(status []byte, room int) []byte {
	const networks, groups, labels, portMappings = 1, 3, 4, 7
	if status = cutMessage(status, room/2); len(status) > room {
		status = edit(status, statusContainer, func(container []byte) []byte {
			return edit(container, networks, func(network []byte) []byte {
				return without(network, groups, labels, portMappings) // the task's description has them, too
			})
		})
	}
	if len(status) > room {
		status = withoutDetails(status)
	}
	if len(status) > room {
		status = without(status, statusUUID) // only a forged one can be this long
	}
	return status
}

func withoutDetails(status []byte) []byte {
	return without(status, statusExecutor, statusLabels, statusContainer, statusCheck, statusLimitation)
}

func cutMessage(status []byte, most int) []byte {
	return edit(status, statusMessage, func(text []byte) []byte { return []byte(display.Excerpt(string(text), most)) })
}

// without returns a copy of an encoded message that lacks some fields.
func without(message []byte, fields ...protofield.Number) (rest []byte) {
	for f := protofield.Scan(message); f.Next(); {
		if !slices.Contains(fields, f.Number) {
			rest = append(rest, f.Whole...)
		}
	}
	return rest
}

// edit returns a copy of an encoded message in which each value of a field is changed. The field must hold text or messages.
func edit(message []byte, field protofield.Number, change func([]byte) []byte) []byte {
	edited := make([]byte, 0, len(message))
	for f := protofield.Scan(message); f.Next(); {
		if f.Number == field && f.Type == protofield.BytesType {
			edited = protofield.AppendBytes(edited, field, change(f.Bytes()))
		} else {
			edited = append(edited, f.Whole...)
		}
	}
	return edited
}
