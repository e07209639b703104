//go:build !v3

package raftstore

import (
	"net"
	"reflect"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/registry"
	"github.com/mezzo-cluster/mezzo/test/promises/recorded"
)

func lead(t *testing.T, o Options) (*Store, func(registry.Op, func(error))) {
	if field := reflect.ValueOf(&o).Elem().FieldByName("Listener"); field.IsValid() { // the first commits need one
		l, err := net.Listen("tcp", "127.0.0.1:0")
		recorded.Must(t, err)
		field.Set(reflect.ValueOf(l))
	}
	s, err := Open(o)
	recorded.Must(t, err)
	<-s.Leadership()
	return s, s.Commit
}
