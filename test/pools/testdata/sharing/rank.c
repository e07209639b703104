// rank JOB SECONDS runs the task between two steps that need all ranks.
#include <mpi.h>
#include <stdio.h>
#include <stdlib.h>

int main(int argc, char **argv) {
  int rank;
  char task[200];
  MPI_Init(&argc, &argv);
  MPI_Comm_rank(MPI_COMM_WORLD, &rank);
  snprintf(task, sizeof task, "/mnt/tmp/work/task %s %d %s", argv[1], rank, argv[2]);
  if (system(task) != 0) MPI_Abort(MPI_COMM_WORLD, 1);
  MPI_Barrier(MPI_COMM_WORLD);
  return MPI_Finalize();
}
