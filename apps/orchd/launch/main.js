#!/usr/bin/env node
const oldNode = require('./old-node.js');
if (oldNode) {
  console.error(oldNode);
  process.exit(1);
}

// This file is CommonJS because libuv reads UV_THREADPOOL_SIZE when its pool is first used, and the ES module loader uses
// the pool before a module's first line runs. fdatasync shares the pool with crypto and DNS, so four threads are too few.
if (process.env.UV_THREADPOOL_SIZE === undefined) process.env.UV_THREADPOOL_SIZE = '16';

import('./app/main.js').catch((error) => {
  console.error(error);
  process.exitCode = 1;
});
