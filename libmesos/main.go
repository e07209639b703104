// Libmesos is built as libmesos.so, which replaces Mesos's native library for frameworks in Java and Python. It speaks the v1 HTTP
// API. See docs/migration.md#frameworks-that-load-libmesos.
//
// This package exports the C functions that the Python binding calls. Their requests and answers are JSON, with bytes in base64.
package main

// #include <stdlib.h>
import "C"

import (
	"encoding/json"
	"errors"
	"unsafe"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/libmesos/driver"
	"github.com/mezzo-cluster/mezzo/libmesos/handle"
	_ "github.com/mezzo-cluster/mezzo/libmesos/jni" // exports the functions for Java
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

var drivers handle.Table[driver.Driver]

// request is a call of a driver's constructor or method.
type request struct {
	Driver   int64
	Method   string
	Args     []driver.Argument
	Failover bool            // for stop
	Settings driver.Settings // for newScheduler
}

// mezzo_call carries out a request. The answer has a "result" or an "error", and must be passed to mezzo_free.
//
//export mezzo_call
func mezzo_call(text *C.char) *C.char {
	var r request
	answer := map[string]any{}
	err := json.Unmarshal([]byte(C.GoString(text)), &r)
	if err == nil {
		answer["result"], err = r.do()
	}
	if err != nil {
		answer = map[string]any{"error": err.Error()}
	}
	encoded, _ := json.Marshal(answer) // it has only strings, integers and bytes
	return C.CString(string(encoded))
}

//export mezzo_free
func mezzo_free(answer *C.char) { C.free(unsafe.Pointer(answer)) }

func (r request) do() (any, error) {
	switch r.Method {
	case "newExecutor":
		return drivers.Add(driver.NewExecutor()), nil
	case "newScheduler":
		d, err := driver.NewScheduler(r.Settings)
		if err != nil {
			return nil, err
		}
		return drivers.Add(d), nil
	}
	d := drivers.Get(r.Driver)
	if d == nil {
		return nil, errors.New("there is no such driver")
	}
	switch r.Method {
	case "start":
		return int32(d.Start()), nil
	case "stop":
		return int32(d.Stop(r.Failover)), nil
	case "abort":
		return int32(d.Abort()), nil
	case "join":
		return int32(d.Join()), nil
	case "next":
		if c, ok := d.Next(); ok {
			return []any{c.Method, exportAll(c.Args)}, nil
		}
		return nil, nil
	case "close":
		drivers.Remove(r.Driver)
		d.Close()
		return nil, nil
	default:
		status, err := d.Call(r.Method, r.Args...)
		return int32(status), err
	}
}

func exportAll[T any](args []T) []any {
	list := make([]any, len(args))
	for i, arg := range args {
		list[i] = export(arg)
	}
	return list
}

// export returns an argument of a callback. Messages and bytes become objects with their type.
func export(arg any) any {
	switch arg := arg.(type) {
	case []*mesos.Offer:
		return exportAll(arg)
	case []byte:
		return map[string]any{"type": "bytes", "data": arg}
	case proto.Message:
		encoded, _ := proto.Marshal(arg) // it was decoded before
		return map[string]any{"type": driver.OldName(arg), "data": encoded}
	default:
		return arg
	}
}

func main() {}
