package rest

import (
	"encoding/json"
	"io"
	"net/http"
)

// LongList is a JSON list whose items are built as they're written, so that only one item is in memory at a time.
type LongList struct {
	// Before and After are the JSON around the list.
	Before, After string
	Length        int
	Item          func(int) any
}

// Reply writes the value as JSON. If err isn't nil, it only returns err. It ignores write errors, which just mean that the client left.
func Reply(w http.ResponseWriter, value any, err error) error {
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	encoder := json.NewEncoder(w)
	list, long := value.(LongList)
	if !long {
		_ = encoder.Encode(value)
		return nil
	}
	_, _ = io.WriteString(w, list.Before+"[")
	for n := 0; n < list.Length && encoder.Encode(list.Item(n)) == nil; n++ {
		if n+1 < list.Length {
			_, _ = io.WriteString(w, ",")
		}
	}
	_, _ = io.WriteString(w, "]"+list.After+"\n")
	return nil
}
