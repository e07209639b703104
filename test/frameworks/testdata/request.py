"""Waits for a task that never fits."""

from mezzo_framework import Framework, info, task

f = Framework(info("waiter", "python", failover_timeout=600))
f.request(task("huge", "true", cpus=100))
f.run()
