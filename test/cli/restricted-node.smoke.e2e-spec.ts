import { expect, it } from '@jest/globals';
import { describeWith, ServiceFixture } from '../harness/index.js';

const orchd = new ServiceFixture();

// On Node 22, importing `node:http` already requires WebAssembly.
describeWith([{ name: 'Node 20', met: process.versions.node.startsWith('20.'), optional: true }], 'the service', () => {
  it('runs without WebAssembly, as under a limit on the address space', async () => {
    const service = orchd.launch({ nodeFlags: ['--no-expose-wasm'], flags: ['--until-empty'] });
    expect(await service.exited).toMatchObject({ code: 0 });
  });
});
