//nolint:revive // the JVM dictates these names; each function implements the Java method that it's named after
package jni

import "C"

import "time"

// Jars older than 0.22 implement futures as anonymous classes, which call the AbstractState methods below with a numeric handle.

//export Java_org_apache_mesos_state_AbstractState__1_1fetch_1cancel
func Java_org_apache_mesos_state_AbstractState__1_1fetch_1cancel(e env, _ value, n int64) bool {
	defer e.catch()
	return fetchFutures.numbered(e, n).cancel()
}

//export Java_org_apache_mesos_state_AbstractState__1_1fetch_1is_1cancelled
func Java_org_apache_mesos_state_AbstractState__1_1fetch_1is_1cancelled(e env, _ value, n int64) bool {
	defer e.catch()
	return fetchFutures.numbered(e, n).isCanceled()
}

//export Java_org_apache_mesos_state_AbstractState__1_1fetch_1is_1done
func Java_org_apache_mesos_state_AbstractState__1_1fetch_1is_1done(e env, _ value, n int64) bool {
	defer e.catch()
	return fetchFutures.numbered(e, n).isDone()
}

//export Java_org_apache_mesos_state_AbstractState__1_1fetch_1get
func Java_org_apache_mesos_state_AbstractState__1_1fetch_1get(e env, _ value, n int64) value {
	defer e.catch()
	return fetchFutures.numbered(e, n).get(e, nil)
}

//export Java_org_apache_mesos_state_AbstractState__1_1fetch_1get_1timeout
func Java_org_apache_mesos_state_AbstractState__1_1fetch_1get_1timeout(e env, _ value, n, timeout int64, unit value) value {
	defer e.catch()
	return fetchFutures.numbered(e, n).get(e, time.After(e.duration(timeout, unit)))
}

//export Java_org_apache_mesos_state_AbstractState__1_1fetch_1finalize
func Java_org_apache_mesos_state_AbstractState__1_1fetch_1finalize(e env, _ value, n int64) {
	defer e.catch()
	fetchFutures.Remove(n)
}

//export Java_org_apache_mesos_state_AbstractState__1_1store_1cancel
func Java_org_apache_mesos_state_AbstractState__1_1store_1cancel(e env, _ value, n int64) bool {
	defer e.catch()
	return storeFutures.numbered(e, n).cancel()
}

//export Java_org_apache_mesos_state_AbstractState__1_1store_1is_1cancelled
func Java_org_apache_mesos_state_AbstractState__1_1store_1is_1cancelled(e env, _ value, n int64) bool {
	defer e.catch()
	return storeFutures.numbered(e, n).isCanceled()
}

//export Java_org_apache_mesos_state_AbstractState__1_1store_1is_1done
func Java_org_apache_mesos_state_AbstractState__1_1store_1is_1done(e env, _ value, n int64) bool {
	defer e.catch()
	return storeFutures.numbered(e, n).isDone()
}

//export Java_org_apache_mesos_state_AbstractState__1_1store_1get
func Java_org_apache_mesos_state_AbstractState__1_1store_1get(e env, _ value, n int64) value {
	defer e.catch()
	return storeFutures.numbered(e, n).get(e, nil)
}

//export Java_org_apache_mesos_state_AbstractState__1_1store_1get_1timeout
func Java_org_apache_mesos_state_AbstractState__1_1store_1get_1timeout(e env, _ value, n, timeout int64, unit value) value {
	defer e.catch()
	return storeFutures.numbered(e, n).get(e, time.After(e.duration(timeout, unit)))
}

//export Java_org_apache_mesos_state_AbstractState__1_1store_1finalize
func Java_org_apache_mesos_state_AbstractState__1_1store_1finalize(e env, _ value, n int64) {
	defer e.catch()
	storeFutures.Remove(n)
}

//export Java_org_apache_mesos_state_AbstractState__1_1expunge_1cancel
func Java_org_apache_mesos_state_AbstractState__1_1expunge_1cancel(e env, _ value, n int64) bool {
	defer e.catch()
	return expungeFutures.numbered(e, n).cancel()
}

//export Java_org_apache_mesos_state_AbstractState__1_1expunge_1is_1cancelled
func Java_org_apache_mesos_state_AbstractState__1_1expunge_1is_1cancelled(e env, _ value, n int64) bool {
	defer e.catch()
	return expungeFutures.numbered(e, n).isCanceled()
}

//export Java_org_apache_mesos_state_AbstractState__1_1expunge_1is_1done
func Java_org_apache_mesos_state_AbstractState__1_1expunge_1is_1done(e env, _ value, n int64) bool {
	defer e.catch()
	return expungeFutures.numbered(e, n).isDone()
}

//export Java_org_apache_mesos_state_AbstractState__1_1expunge_1get
func Java_org_apache_mesos_state_AbstractState__1_1expunge_1get(e env, _ value, n int64) value {
	defer e.catch()
	return expungeFutures.numbered(e, n).get(e, nil)
}

//export Java_org_apache_mesos_state_AbstractState__1_1expunge_1get_1timeout
func Java_org_apache_mesos_state_AbstractState__1_1expunge_1get_1timeout(e env, _ value, n, timeout int64, unit value) value {
	defer e.catch()
	return expungeFutures.numbered(e, n).get(e, time.After(e.duration(timeout, unit)))
}

//export Java_org_apache_mesos_state_AbstractState__1_1expunge_1finalize
func Java_org_apache_mesos_state_AbstractState__1_1expunge_1finalize(e env, _ value, n int64) {
	defer e.catch()
	expungeFutures.Remove(n)
}

//export Java_org_apache_mesos_state_AbstractState__1_1names_1cancel
func Java_org_apache_mesos_state_AbstractState__1_1names_1cancel(e env, _ value, n int64) bool {
	defer e.catch()
	return namesFutures.numbered(e, n).cancel()
}

//export Java_org_apache_mesos_state_AbstractState__1_1names_1is_1cancelled
func Java_org_apache_mesos_state_AbstractState__1_1names_1is_1cancelled(e env, _ value, n int64) bool {
	defer e.catch()
	return namesFutures.numbered(e, n).isCanceled()
}

//export Java_org_apache_mesos_state_AbstractState__1_1names_1is_1done
func Java_org_apache_mesos_state_AbstractState__1_1names_1is_1done(e env, _ value, n int64) bool {
	defer e.catch()
	return namesFutures.numbered(e, n).isDone()
}

//export Java_org_apache_mesos_state_AbstractState__1_1names_1get
func Java_org_apache_mesos_state_AbstractState__1_1names_1get(e env, _ value, n int64) value {
	defer e.catch()
	return namesFutures.numbered(e, n).get(e, nil)
}

//export Java_org_apache_mesos_state_AbstractState__1_1names_1get_1timeout
func Java_org_apache_mesos_state_AbstractState__1_1names_1get_1timeout(e env, _ value, n, timeout int64, unit value) value {
	defer e.catch()
	return namesFutures.numbered(e, n).get(e, time.After(e.duration(timeout, unit)))
}

//export Java_org_apache_mesos_state_AbstractState__1_1names_1finalize
func Java_org_apache_mesos_state_AbstractState__1_1names_1finalize(e env, _ value, n int64) {
	defer e.catch()
	namesFutures.Remove(n)
}
