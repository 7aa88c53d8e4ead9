import { JobHandler } from '@orchd/queue';
import { CPU } from './cpu-payload.js';

@JobHandler(CPU, { runIn: 'thread', cpuBound: true, module: new URL('./cpu.thread.js', import.meta.url) })
export class CpuHandler {}
