// Runs the service until the demo disconnects. A signal cannot request a graceful stop on Windows, where it kills the process at once.
process.once('disconnect', () => {
  const isHandled = process.emit('SIGTERM', 'SIGTERM');
  if (!isHandled) process.exit(1);
});
process.channel.unref();
require('../../apps/orchd/dist/main.js');
