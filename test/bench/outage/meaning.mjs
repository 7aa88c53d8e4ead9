/** The last section of the page. The defaults of the other libraries were read in their source, so check them after an upgrade. */
export const MEANING = `**orchd's zero does not apply to a job under a limit,** such as a group's. Such a job behaves as in the rows with
\`stopInOutage: true\`: if its handler has read an abort signal, or runs in a thread or a child process, it is stopped shortly before its
lease expires, and runs again. A worker cannot know whether the server is down or only its own connection. If only one process is cut off,
other workers take over its jobs after one lease. Handlers that were not stopped then overlap with their repeats, so handlers must still be
idempotent.

A killed worker's job starts again when its lease has expired, which takes up to 30 s by default. \`leaseMs: 5000\` shortens that time, but a
process that blocks its event loop or is cut off for three seconds can then lose its jobs.

Other settings may improve the results of the other libraries, and were not measured. These defaults come from their source:

- **BullMQ 6** locks a job for 30 s (\`lockDuration\`), and checks for stalled jobs every 30 s (\`stalledInterval\`). The locks expire during
  a longer outage, so the jobs run again.
- **pg-boss 12** lets a job stay active for 15 minutes (\`expireInSeconds\`), and uses no job heartbeats unless \`heartbeatSeconds\` is set.
  A shorter outage does not affect a job that is still running afterwards. If a result cannot be stored after two quick retries, or the
  worker is killed, the job stays active until it expires. It is then retried, which is later than this benchmark waits.
- **graphile-worker 0.18** releases a job's lock after 4 hours, so a shorter outage does not affect a job that outlasts it. If the
  server refuses the connection when a job finishes, an unhandled rejection terminates the process. The unfinished jobs are those whose
  handlers had not yet returned at that moment, so their number depends on timing. All jobs of that process stay locked, like those of a
  killed worker.`;
