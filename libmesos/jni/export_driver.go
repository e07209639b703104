package jni

import "C"

import (
	"fmt"

	"github.com/mezzo-cluster/mezzo/internal/version"
	"github.com/mezzo-cluster/mezzo/libmesos/driver"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// The JVM finds a native method by its name. In these names, _1 is an underscore and _00024 a dollar sign. An overloaded method is
// followed by two underscores and the types of its parameters, where _2 is a semicolon and _3 an array.

//export Java_org_apache_mesos_MesosNativeLibrary__1version
func Java_org_apache_mesos_MesosNativeLibrary__1version(e env, _ value) value {
	defer e.catch()
	var major, minor, patch value
	_, err := fmt.Sscanf(version.Mesos, "%d.%d.%d", &major, &minor, &patch)
	e.reject(err)
	return e.construct(mesosPath+"MesosNativeLibrary$Version", "(JJJ)V", major, minor, patch)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_initialize
func Java_org_apache_mesos_MesosSchedulerDriver_initialize(e env, this value) {
	schedulers.initialize(e, this, driver.NewScheduler)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_finalize
func Java_org_apache_mesos_MesosSchedulerDriver_finalize(e env, this value) {
	schedulers.finalize(e, this, (*driver.Driver).Close)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_start
func Java_org_apache_mesos_MesosSchedulerDriver_start(e env, this value) value {
	return schedulers.control(e, this, (*driver.Driver).Start)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_abort
func Java_org_apache_mesos_MesosSchedulerDriver_abort(e env, this value) value {
	return schedulers.control(e, this, (*driver.Driver).Abort)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_join
func Java_org_apache_mesos_MesosSchedulerDriver_join(e env, this value) value {
	return schedulers.control(e, this, (*driver.Driver).Join)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_stop
func Java_org_apache_mesos_MesosSchedulerDriver_stop(e env, this value, failover uint8) value {
	return schedulers.control(e, this, func(d *driver.Driver) mesos.Status { return d.Stop(failover != 0) })
}

//export Java_org_apache_mesos_MesosSchedulerDriver_requestResources
func Java_org_apache_mesos_MesosSchedulerDriver_requestResources(e env, this, requests value) value {
	return schedulers.call(e, this, "requestResources", requests)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_launchTasks__Lorg_apache_mesos_Protos_00024OfferID_2Ljava_util_Collection_2Lorg_apache_mesos_Protos_00024Filters_2
func Java_org_apache_mesos_MesosSchedulerDriver_launchTasks__Lorg_apache_mesos_Protos_00024OfferID_2Ljava_util_Collection_2Lorg_apache_mesos_Protos_00024Filters_2(e env, this, offer, tasks, filters value) value {
	return schedulers.call(e, this, "launchTasks", offer, tasks, filters)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_launchTasks__Ljava_util_Collection_2Ljava_util_Collection_2Lorg_apache_mesos_Protos_00024Filters_2
func Java_org_apache_mesos_MesosSchedulerDriver_launchTasks__Ljava_util_Collection_2Ljava_util_Collection_2Lorg_apache_mesos_Protos_00024Filters_2(e env, this, offers, tasks, filters value) value {
	return schedulers.call(e, this, "launchTasks", offers, tasks, filters)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_acceptOffers
func Java_org_apache_mesos_MesosSchedulerDriver_acceptOffers(e env, this, offers, operations, filters value) value {
	return schedulers.call(e, this, "acceptOffers", offers, operations, filters)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_declineOffer
func Java_org_apache_mesos_MesosSchedulerDriver_declineOffer(e env, this, offer, filters value) value {
	return schedulers.call(e, this, "declineOffer", offer, filters)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_killTask
func Java_org_apache_mesos_MesosSchedulerDriver_killTask(e env, this, task value) value {
	return schedulers.call(e, this, "killTask", task)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_reviveOffers__
func Java_org_apache_mesos_MesosSchedulerDriver_reviveOffers__(e env, this value) value {
	return schedulers.call(e, this, "reviveOffers")
}

//export Java_org_apache_mesos_MesosSchedulerDriver_reviveOffers__Ljava_util_Collection_2
func Java_org_apache_mesos_MesosSchedulerDriver_reviveOffers__Ljava_util_Collection_2(e env, this, roles value) value {
	return schedulers.call(e, this, "reviveOffers", roles)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_suppressOffers__
func Java_org_apache_mesos_MesosSchedulerDriver_suppressOffers__(e env, this value) value {
	return schedulers.call(e, this, "suppressOffers")
}

//export Java_org_apache_mesos_MesosSchedulerDriver_suppressOffers__Ljava_util_Collection_2
func Java_org_apache_mesos_MesosSchedulerDriver_suppressOffers__Ljava_util_Collection_2(e env, this, roles value) value {
	return schedulers.call(e, this, "suppressOffers", roles)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_acknowledgeStatusUpdate
func Java_org_apache_mesos_MesosSchedulerDriver_acknowledgeStatusUpdate(e env, this, status value) value {
	return schedulers.call(e, this, "acknowledgeStatusUpdate", status)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_sendFrameworkMessage
func Java_org_apache_mesos_MesosSchedulerDriver_sendFrameworkMessage(e env, this, executor, agent, data value) value {
	return schedulers.call(e, this, "sendFrameworkMessage", executor, agent, data)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_reconcileTasks
func Java_org_apache_mesos_MesosSchedulerDriver_reconcileTasks(e env, this, statuses value) value {
	return schedulers.call(e, this, "reconcileTasks", statuses)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_updateFramework
func Java_org_apache_mesos_MesosSchedulerDriver_updateFramework(e env, this, framework, suppressed value) value {
	return schedulers.call(e, this, "updateFramework", framework, suppressed)
}

//export Java_org_apache_mesos_MesosSchedulerDriver_updateFrameworkWithConstraints
func Java_org_apache_mesos_MesosSchedulerDriver_updateFrameworkWithConstraints(e env, this, framework, suppressed, constraints value) value {
	return schedulers.call(e, this, "updateFramework", framework, suppressed, constraints)
}

//export Java_org_apache_mesos_MesosExecutorDriver_initialize
func Java_org_apache_mesos_MesosExecutorDriver_initialize(e env, this value) {
	defer e.catch()
	executors.serve(e, this, driver.NewExecutor())
}

//export Java_org_apache_mesos_MesosExecutorDriver_finalize
func Java_org_apache_mesos_MesosExecutorDriver_finalize(e env, this value) {
	executors.finalize(e, this, (*driver.Driver).Close)
}

//export Java_org_apache_mesos_MesosExecutorDriver_start
func Java_org_apache_mesos_MesosExecutorDriver_start(e env, this value) value {
	return executors.control(e, this, (*driver.Driver).Start)
}

//export Java_org_apache_mesos_MesosExecutorDriver_abort
func Java_org_apache_mesos_MesosExecutorDriver_abort(e env, this value) value {
	return executors.control(e, this, (*driver.Driver).Abort)
}

//export Java_org_apache_mesos_MesosExecutorDriver_join
func Java_org_apache_mesos_MesosExecutorDriver_join(e env, this value) value {
	return executors.control(e, this, (*driver.Driver).Join)
}

//export Java_org_apache_mesos_MesosExecutorDriver_stop
func Java_org_apache_mesos_MesosExecutorDriver_stop(e env, this value) value {
	return executors.control(e, this, func(d *driver.Driver) mesos.Status { return d.Stop(false) })
}

//export Java_org_apache_mesos_MesosExecutorDriver_sendStatusUpdate
func Java_org_apache_mesos_MesosExecutorDriver_sendStatusUpdate(e env, this, status value) value {
	return executors.call(e, this, "sendStatusUpdate", status)
}

//export Java_org_apache_mesos_MesosExecutorDriver_sendFrameworkMessage
func Java_org_apache_mesos_MesosExecutorDriver_sendFrameworkMessage(e env, this, data value) value {
	return executors.call(e, this, "sendFrameworkMessage", data)
}

//export Java_org_apache_mesos_v1_scheduler_V0Mesos_initialize
func Java_org_apache_mesos_v1_scheduler_V0Mesos_initialize(e env, this value) {
	v0Clients.initialize(e, this, driver.StartClient)
}

//export Java_org_apache_mesos_v1_scheduler_V0Mesos_finalize
func Java_org_apache_mesos_v1_scheduler_V0Mesos_finalize(e env, this value) {
	v0Clients.finalize(e, this, (*driver.Driver).Close)
}

//export Java_org_apache_mesos_v1_scheduler_V0Mesos_send
func Java_org_apache_mesos_v1_scheduler_V0Mesos_send(e env, this, call value) {
	v0Clients.call(e, this, "send", call)
}

//export Java_org_apache_mesos_v1_scheduler_V1Mesos_initialize
func Java_org_apache_mesos_v1_scheduler_V1Mesos_initialize(e env, this value) {
	v1Clients.initialize(e, this, driver.StartClient)
}

//export Java_org_apache_mesos_v1_scheduler_V1Mesos_finalize
func Java_org_apache_mesos_v1_scheduler_V1Mesos_finalize(e env, this value) {
	v1Clients.finalize(e, this, (*driver.Driver).Close)
}

//export Java_org_apache_mesos_v1_scheduler_V1Mesos_send
func Java_org_apache_mesos_v1_scheduler_V1Mesos_send(e env, this, call value) {
	v1Clients.call(e, this, "send", call)
}

//export Java_org_apache_mesos_v1_scheduler_V1Mesos_reconnect
func Java_org_apache_mesos_v1_scheduler_V1Mesos_reconnect(e env, this value) {
	v1Clients.call(e, this, "reconnect")
}
