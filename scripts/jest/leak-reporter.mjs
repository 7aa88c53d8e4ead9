// The process must exit by itself after the last test. If it stays alive, the run fails instead of hanging.
const GRACE_MS = 30_000;

export default class LeakReporter {
  onRunComplete() {
    const timer = setTimeout(() => {
      console.error(`The tests have finished, but the process is kept alive by: ${process.getActiveResourcesInfo().join(', ')}`);
      process.exit(1);
    }, GRACE_MS);
    timer.unref();
  }
}
