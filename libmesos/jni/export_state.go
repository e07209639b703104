package jni

import "C"

import (
	"context"
	"time"

	"github.com/mezzo-cluster/mezzo/libmesos/driver"
	"github.com/mezzo-cluster/mezzo/libmesos/state"
)

func (e env) zooKeeper(servers value, timeout int64, unit, node, scheme, credentials value) state.ZooKeeper {
	c := state.ZooKeeper{Servers: e.string(servers), Timeout: e.duration(timeout, unit), Node: e.string(node)}
	if scheme != null {
		c.Scheme, c.Credentials = e.string(scheme), e.bytes(credentials)
	}
	return c
}

func (e env) openZooKeeper(this, servers value, timeout int64, unit, node, scheme, credentials value) {
	defer e.catch()
	s, err := state.OpenZooKeeper(e.zooKeeper(servers, timeout, unit, node, scheme, credentials), driver.Logger())
	e.reject(err)
	stores.set(e, this, &store{state: s})
}

//export Java_org_apache_mesos_state_ZooKeeperState_initialize__Ljava_lang_String_2JLjava_util_concurrent_TimeUnit_2Ljava_lang_String_2
func Java_org_apache_mesos_state_ZooKeeperState_initialize__Ljava_lang_String_2JLjava_util_concurrent_TimeUnit_2Ljava_lang_String_2(e env, this, servers value, timeout int64, unit, node value) {
	e.openZooKeeper(this, servers, timeout, unit, node, null, null)
}

//export Java_org_apache_mesos_state_ZooKeeperState_initialize__Ljava_lang_String_2JLjava_util_concurrent_TimeUnit_2Ljava_lang_String_2Ljava_lang_String_2_3B
func Java_org_apache_mesos_state_ZooKeeperState_initialize__Ljava_lang_String_2JLjava_util_concurrent_TimeUnit_2Ljava_lang_String_2Ljava_lang_String_2_3B(e env, this, servers value, timeout int64, unit, node, scheme, credentials value) {
	e.openZooKeeper(this, servers, timeout, unit, node, scheme, credentials)
}

//export Java_org_apache_mesos_state_LevelDBState_initialize
func Java_org_apache_mesos_state_LevelDBState_initialize(e env, this, folder value) {
	defer e.catch()
	s, err := state.OpenLevelDB(e.string(folder))
	e.reject(err)
	stores.set(e, this, &store{state: s})
}

//export Java_org_apache_mesos_state_Variable_value
func Java_org_apache_mesos_state_Variable_value(e env, this value) value {
	defer e.catch()
	return e.newBytes(variables.of(e, this).Value)
}

//export Java_org_apache_mesos_state_Variable_mutate
func Java_org_apache_mesos_state_Variable_mutate(e env, this, data value) value {
	defer e.catch()
	v := *variables.of(e, this)
	v.Value = e.bytes(data)
	return e.newVariable(&v)
}

//export Java_org_apache_mesos_state_Variable_finalize
func Java_org_apache_mesos_state_Variable_finalize(e env, this value) {
	variables.finalize(e, this, func(*state.Variable) {})
}

//export Java_org_apache_mesos_state_AbstractState_finalize
func Java_org_apache_mesos_state_AbstractState_finalize(e env, this value) {
	stores.finalize(e, this, (*store).close)
}

//export Java_org_apache_mesos_state_AbstractState__1_1fetch
func Java_org_apache_mesos_state_AbstractState__1_1fetch(e env, this, text value) int64 {
	defer e.catch()
	name := e.string(text)
	return fetchFutures.Add(stores.of(e, this).start(func(ctx context.Context, s *state.State) (any, error) { return s.Fetch(ctx, name) }))
}

//export Java_org_apache_mesos_state_AbstractState_00024FetchFuture_cancel
func Java_org_apache_mesos_state_AbstractState_00024FetchFuture_cancel(e env, this value, interrupt uint8) bool {
	defer e.catch()
	return interrupt != 0 && fetchFutures.of(e, this).cancel()
}

//export Java_org_apache_mesos_state_AbstractState_00024FetchFuture_isCancelled
func Java_org_apache_mesos_state_AbstractState_00024FetchFuture_isCancelled(e env, this value) bool {
	defer e.catch()
	return fetchFutures.of(e, this).isCanceled()
}

//export Java_org_apache_mesos_state_AbstractState_00024FetchFuture_isDone
func Java_org_apache_mesos_state_AbstractState_00024FetchFuture_isDone(e env, this value) bool {
	defer e.catch()
	return fetchFutures.of(e, this).isDone()
}

//export Java_org_apache_mesos_state_AbstractState_00024FetchFuture_get__
func Java_org_apache_mesos_state_AbstractState_00024FetchFuture_get__(e env, this value) value {
	defer e.catch()
	return fetchFutures.of(e, this).get(e, nil)
}

//export Java_org_apache_mesos_state_AbstractState_00024FetchFuture_get__JLjava_util_concurrent_TimeUnit_2
func Java_org_apache_mesos_state_AbstractState_00024FetchFuture_get__JLjava_util_concurrent_TimeUnit_2(e env, this value, timeout int64, unit value) value {
	defer e.catch()
	return fetchFutures.of(e, this).get(e, time.After(e.duration(timeout, unit)))
}

//export Java_org_apache_mesos_state_AbstractState_00024FetchFuture_finalize
func Java_org_apache_mesos_state_AbstractState_00024FetchFuture_finalize(e env, this value) {
	fetchFutures.finalize(e, this, func(*future) {})
}

//export Java_org_apache_mesos_state_AbstractState__1_1store
func Java_org_apache_mesos_state_AbstractState__1_1store(e env, this, variable value) int64 {
	defer e.catch()
	v := variables.of(e, variable)
	return storeFutures.Add(stores.of(e, this).start(func(ctx context.Context, s *state.State) (any, error) { return s.Store(ctx, v) }))
}

//export Java_org_apache_mesos_state_AbstractState_00024StoreFuture_cancel
func Java_org_apache_mesos_state_AbstractState_00024StoreFuture_cancel(e env, this value, interrupt uint8) bool {
	defer e.catch()
	return interrupt != 0 && storeFutures.of(e, this).cancel()
}

//export Java_org_apache_mesos_state_AbstractState_00024StoreFuture_isCancelled
func Java_org_apache_mesos_state_AbstractState_00024StoreFuture_isCancelled(e env, this value) bool {
	defer e.catch()
	return storeFutures.of(e, this).isCanceled()
}

//export Java_org_apache_mesos_state_AbstractState_00024StoreFuture_isDone
func Java_org_apache_mesos_state_AbstractState_00024StoreFuture_isDone(e env, this value) bool {
	defer e.catch()
	return storeFutures.of(e, this).isDone()
}

//export Java_org_apache_mesos_state_AbstractState_00024StoreFuture_get__
func Java_org_apache_mesos_state_AbstractState_00024StoreFuture_get__(e env, this value) value {
	defer e.catch()
	return storeFutures.of(e, this).get(e, nil)
}

//export Java_org_apache_mesos_state_AbstractState_00024StoreFuture_get__JLjava_util_concurrent_TimeUnit_2
func Java_org_apache_mesos_state_AbstractState_00024StoreFuture_get__JLjava_util_concurrent_TimeUnit_2(e env, this value, timeout int64, unit value) value {
	defer e.catch()
	return storeFutures.of(e, this).get(e, time.After(e.duration(timeout, unit)))
}

//export Java_org_apache_mesos_state_AbstractState_00024StoreFuture_finalize
func Java_org_apache_mesos_state_AbstractState_00024StoreFuture_finalize(e env, this value) {
	storeFutures.finalize(e, this, func(*future) {})
}

//export Java_org_apache_mesos_state_AbstractState__1_1expunge
func Java_org_apache_mesos_state_AbstractState__1_1expunge(e env, this, variable value) int64 {
	defer e.catch()
	v := variables.of(e, variable)
	return expungeFutures.Add(stores.of(e, this).start(func(ctx context.Context, s *state.State) (any, error) { return s.Expunge(ctx, v) }))
}

//export Java_org_apache_mesos_state_AbstractState_00024ExpungeFuture_cancel
func Java_org_apache_mesos_state_AbstractState_00024ExpungeFuture_cancel(e env, this value, interrupt uint8) bool {
	defer e.catch()
	return interrupt != 0 && expungeFutures.of(e, this).cancel()
}

//export Java_org_apache_mesos_state_AbstractState_00024ExpungeFuture_isCancelled
func Java_org_apache_mesos_state_AbstractState_00024ExpungeFuture_isCancelled(e env, this value) bool {
	defer e.catch()
	return expungeFutures.of(e, this).isCanceled()
}

//export Java_org_apache_mesos_state_AbstractState_00024ExpungeFuture_isDone
func Java_org_apache_mesos_state_AbstractState_00024ExpungeFuture_isDone(e env, this value) bool {
	defer e.catch()
	return expungeFutures.of(e, this).isDone()
}

//export Java_org_apache_mesos_state_AbstractState_00024ExpungeFuture_get__
func Java_org_apache_mesos_state_AbstractState_00024ExpungeFuture_get__(e env, this value) value {
	defer e.catch()
	return expungeFutures.of(e, this).get(e, nil)
}

//export Java_org_apache_mesos_state_AbstractState_00024ExpungeFuture_get__JLjava_util_concurrent_TimeUnit_2
func Java_org_apache_mesos_state_AbstractState_00024ExpungeFuture_get__JLjava_util_concurrent_TimeUnit_2(e env, this value, timeout int64, unit value) value {
	defer e.catch()
	return expungeFutures.of(e, this).get(e, time.After(e.duration(timeout, unit)))
}

//export Java_org_apache_mesos_state_AbstractState_00024ExpungeFuture_finalize
func Java_org_apache_mesos_state_AbstractState_00024ExpungeFuture_finalize(e env, this value) {
	expungeFutures.finalize(e, this, func(*future) {})
}

//export Java_org_apache_mesos_state_AbstractState__1_1names
func Java_org_apache_mesos_state_AbstractState__1_1names(e env, this value) int64 {
	defer e.catch()
	return namesFutures.Add(stores.of(e, this).start(func(ctx context.Context, s *state.State) (any, error) { return s.Names(ctx) }))
}

//export Java_org_apache_mesos_state_AbstractState_00024NamesFuture_cancel
func Java_org_apache_mesos_state_AbstractState_00024NamesFuture_cancel(e env, this value, interrupt uint8) bool {
	defer e.catch()
	return interrupt != 0 && namesFutures.of(e, this).cancel()
}

//export Java_org_apache_mesos_state_AbstractState_00024NamesFuture_isCancelled
func Java_org_apache_mesos_state_AbstractState_00024NamesFuture_isCancelled(e env, this value) bool {
	defer e.catch()
	return namesFutures.of(e, this).isCanceled()
}

//export Java_org_apache_mesos_state_AbstractState_00024NamesFuture_isDone
func Java_org_apache_mesos_state_AbstractState_00024NamesFuture_isDone(e env, this value) bool {
	defer e.catch()
	return namesFutures.of(e, this).isDone()
}

//export Java_org_apache_mesos_state_AbstractState_00024NamesFuture_get__
func Java_org_apache_mesos_state_AbstractState_00024NamesFuture_get__(e env, this value) value {
	defer e.catch()
	return namesFutures.of(e, this).get(e, nil)
}

//export Java_org_apache_mesos_state_AbstractState_00024NamesFuture_get__JLjava_util_concurrent_TimeUnit_2
func Java_org_apache_mesos_state_AbstractState_00024NamesFuture_get__JLjava_util_concurrent_TimeUnit_2(e env, this value, timeout int64, unit value) value {
	defer e.catch()
	return namesFutures.of(e, this).get(e, time.After(e.duration(timeout, unit)))
}

//export Java_org_apache_mesos_state_AbstractState_00024NamesFuture_finalize
func Java_org_apache_mesos_state_AbstractState_00024NamesFuture_finalize(e env, this value) {
	namesFutures.finalize(e, this, func(*future) {})
}
