import { beforeAll, describe, expect, it } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { parseAllDocuments } from 'yaml';
import { DEFAULT_OUTAGE_WAIT_MS } from '../../libs/storage/src/settings/storage.settings.js';
import { Guide } from '../harness/guide.js';
import { ServiceFixture } from '../harness/index.js';
import { typeErrors } from '../harness/type-check.js';

const ROOT = join(import.meta.dirname, '../..');
const FORCED_END_S = 2;

const orchd = new ServiceFixture();

interface Manifest {
  readonly kind: string;
  readonly apiVersion: string;
  readonly metadata: { readonly name: string; readonly labels: Record<string, string> };
}

type Models = Record<string, new (data: Manifest) => { validate(): void }>;

const INSTALLER = join(ROOT, 'scripts/kubernetes/install.mjs');
const MODELS = join(ROOT, 'scripts/kubernetes/node_modules/kubernetes-models');

beforeAll(() => {
  execFileSync(process.execPath, [INSTALLER]);
}, 300_000);

const text = readFileSync(join(ROOT, 'deploy/orchd.yaml'), 'utf8');
const manifests = parseAllDocuments(text).map((document) => document.toJS() as Manifest);

/** Returns the path of the module that exports the compiled schema and the type of a resource. */
function moduleOf({ apiVersion, kind }: Manifest): string {
  return join(MODELS, apiVersion, `${kind}.js`);
}

async function validate(manifest: Manifest): Promise<void> {
  const model = ((await import(moduleOf(manifest))) as Models)[manifest.kind]!;
  new model(manifest).validate();
}

/** The schemas accept unknown fields, but the types generated from them do not. */
function unknownFields(objects: readonly Manifest[]): string[] {
  const modules = objects.map(
    (object) =>
      `import type { I${object.kind} as Type } from ${JSON.stringify(moduleOf(object))}; export const object: Type = ${JSON.stringify(object)};`,
  );
  return typeErrors(...modules);
}

interface Container {
  readonly env: { readonly name: string; readonly value?: string; readonly valueFrom?: { readonly secretKeyRef: object } }[];
  readonly ports: { readonly name: string; readonly containerPort: number }[];
  readonly livenessProbe: object;
  readonly readinessProbe: { readonly periodSeconds: number; readonly failureThreshold: number };
  readonly lifecycle: { readonly preStop: { readonly exec: { readonly command: string[] } } };
  readonly resources: object;
  readonly securityContext: object;
  readonly volumeMounts: { readonly name: string; readonly mountPath: string }[];
}

interface Workload extends Manifest {
  readonly spec: {
    readonly replicas: number;
    readonly serviceName?: string;
    readonly selector: { readonly matchLabels: Record<string, string> };
    readonly template: {
      readonly metadata: { readonly labels: Record<string, string> };
      readonly spec: {
        readonly containers: [Container];
        readonly securityContext: object;
        readonly enableServiceLinks: boolean;
        readonly terminationGracePeriodSeconds: number;
        readonly volumes: { readonly name: string }[];
      };
    };
    readonly volumeClaimTemplates?: { readonly metadata: { readonly name: string } }[];
  };
}

function workload(kind: string): Workload {
  return manifests.find((manifest) => manifest.kind === kind) as Workload;
}

function envOf({ spec }: Workload): Record<string, string | undefined> {
  return Object.fromEntries(spec.template.spec.containers[0].env.map(({ name, value }) => [name, value]));
}

const workloads = [workload('Deployment'), workload('StatefulSet')];

describe('deploy/orchd.yaml', () => {
  it.each(manifests.map((manifest) => [`${manifest.kind} ${manifest.metadata.name}`, manifest] as const))(
    '%s is valid according to the Kubernetes schema',
    (_, manifest) => expect(validate(manifest)).resolves.toBeUndefined(),
  );

  it('has no field that Kubernetes does not know', () => {
    expect(unknownFields(manifests)).toEqual([]);
  });

  it('would fail these checks with a value of the wrong type or a misspelled field', async () => {
    const [deployment] = workloads as [Workload];
    const wrong = { ...deployment, spec: { ...deployment.spec, replicas: 'two' } } as unknown as Manifest;
    await expect(validate(wrong)).rejects.toThrow('replicas must be integer');
    const misspelt = { ...deployment, spec: { ...deployment.spec, replica: 2 } } as Manifest;
    expect(unknownFields([misspelt])).toEqual([expect.stringMatching(/"replica".* does not exist/)]);
  });

  it('has two variants with different labels: two pods on Redis, and one pod with its own volume', () => {
    const kindsOf = (instance: string) =>
      manifests.filter(({ metadata }) => metadata.labels['app.kubernetes.io/instance'] === instance).map(({ kind }) => kind);
    expect(kindsOf('orchd')).toEqual(['Deployment', 'Service', 'PodDisruptionBudget', 'NetworkPolicy']);
    expect(kindsOf('orchd-wal')).toEqual(['StatefulSet', 'Service', 'Service', 'PodDisruptionBudget', 'NetworkPolicy']);
    expect(manifests).toHaveLength(9);
    expect(workloads.map(({ spec }) => spec.replicas)).toEqual([2, 1]);
    expect(workloads.map((object) => envOf(object).ORCHD_STORAGE)).toEqual(['redis', 'wal']);
    const { volumeClaimTemplates, template } = workloads[1]!.spec;
    const mount = template.spec.containers[0].volumeMounts[0]!;
    expect(volumeClaimTemplates!.map(({ metadata }) => metadata.name)).toEqual([mount.name]);
    expect(envOf(workloads[1]!).ORCHD_DATA_DIR).toMatch(new RegExp(`^${mount.mountPath}/`));
  });

  it.each(workloads.map((object) => [object.kind, object] as const))(
    'gives the pods of the %s no privileges, and probes that orchd serves',
    (_, { spec }) => {
      const { containers, securityContext } = spec.template.spec;
      const [container] = containers;
      expect(securityContext).toMatchObject({ runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: 'RuntimeDefault' } });
      const none = { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: ['ALL'] } };
      expect(container.securityContext).toEqual(none);
      expect(container.livenessProbe).toMatchObject({ httpGet: { path: '/healthz', port: 'http' } });
      expect(container.readinessProbe).toMatchObject({ httpGet: { path: '/readyz', port: 'http' } });
      expect(container.resources).toMatchObject({ requests: { cpu: expect.any(String) }, limits: { memory: expect.any(String) } });
    },
  );

  it('has Services, budgets and policies that select the pods of their variant, and exposes nothing outside the cluster', () => {
    const others = manifests.filter(({ kind }) => !workloads.some((object) => object.kind === kind));
    for (const { kind, metadata, spec } of others as (Manifest & { spec: Record<string, unknown> })[]) {
      const instance = metadata.labels['app.kubernetes.io/instance'];
      const pods = workloads.find((object) => object.metadata.name === instance)!.spec.template.metadata.labels;
      if (kind === 'Service') {
        expect(spec).toMatchObject({ selector: pods, ports: [{ targetPort: 'http' }] });
        expect(spec.publishNotReadyAddresses ?? false).toBe(instance === 'orchd-wal');
        expect(spec.type ?? spec.clusterIP).toBe(metadata.name === instance ? 'ClusterIP' : 'None');
      } else if (kind === 'PodDisruptionBudget') {
        expect(spec).toMatchObject({ selector: { matchLabels: pods }, unhealthyPodEvictionPolicy: 'AlwaysAllow' });
      } else {
        expect(spec).toMatchObject({
          podSelector: { matchLabels: pods },
          ingress: [{ from: [{ podSelector: {} }], ports: [{ port: 'http' }] }],
        });
      }
    }
    for (const { spec } of workloads) expect(spec.selector.matchLabels).toEqual(spec.template.metadata.labels);
    // A StatefulSet needs a headless Service.
    expect(others.map(({ metadata }) => metadata.name)).toContain(workloads[1]!.spec.serviceName);
  });

  it('mounts a writable /tmp, and lets no pod start without a token', () => {
    for (const { spec } of workloads) {
      const { containers, volumes } = spec.template.spec;
      const { name } = containers[0].volumeMounts.find(({ mountPath }) => mountPath === '/tmp')!;
      expect(volumes).toContainEqual({ name, emptyDir: expect.anything() });
      const token = containers[0].env.find((variable) => variable.name === 'ORCHD_API_TOKEN');
      expect(token!.valueFrom!.secretKeyRef).toEqual({ name: 'orchd-api', key: 'token' });
    }
  });

  it("does not wait for the storage's Secret, which an overlay may replace with a variable", () => {
    const { volumes } = workloads[0]!.spec.template.spec;
    expect(volumes).toContainEqual({ name: 'storage-url', secret: { secretName: 'orchd-redis', optional: true } });
  });

  it('has a handler directory that works with the file layout of a ConfigMap', async () => {
    for (const object of workloads) {
      const { containers, volumes } = object.spec.template.spec;
      const { name } = containers[0].volumeMounts.find(({ mountPath }) => mountPath === envOf(object).ORCHD_HANDLERS)!;
      expect(volumes).toContainEqual({ name, configMap: { name: 'orchd-handlers', optional: true } });
    }
    // Each file is a symlink into a hidden directory, which is itself a symlink.
    const folder = orchd.folder();
    mkdirSync(join(folder, '..2030_01_31'));
    cpSync(join(ROOT, 'examples/handlers/word-count.mjs'), join(folder, '..2030_01_31/word-count.mjs'));
    symlinkSync('..2030_01_31', join(folder, '..data'));
    symlinkSync('..data/word-count.mjs', join(folder, 'word-count.mjs'));
    const service = await orchd.start({ env: { ORCHD_HANDLERS: folder } });
    const { body } = await service.post<{ id: string }>('/jobs', { type: 'text.count', payload: { text: 'one two two' } });
    const { body: job } = await service.call('GET', `/jobs/${body.id}?wait_ms=30000`);
    expect(job).toMatchObject({ state: 'done', result: { words: 3 } });
    // The temporary directory may be in memory.
    expect(service.log.filter(({ level, msg }) => level === 'warn' && !msg.startsWith('The disk does not sync'))).toEqual([]);
  });

  it('has a termination grace period longer than preStop, the grace period of orchd and the forced exit combined', () => {
    for (const object of workloads) {
      const { containers, terminationGracePeriodSeconds } = object.spec.template.spec;
      const preStopS = Number(containers[0].lifecycle.preStop.exec.command.at(-1));
      const graceS = Number(envOf(object).ORCHD_SHUTDOWN_GRACE_MS) / 1000;
      expect(terminationGracePeriodSeconds).toBeGreaterThan(preStopS + graceS + FORCED_END_S);
    }
  });

  it('sets only variables that orchd reads, and disables service links', async () => {
    const help = orchd.launchBare({ flags: ['--help'] });
    await help.exited;
    for (const object of workloads) {
      expect(object.spec.template.spec.enableServiceLinks).toBe(false);
      for (const name of Object.keys(envOf(object))) expect(help.stdout).toMatch(new RegExp(`\\s${name.replace(/_URL_FILE$/, '_URL')}\\b`));
    }
  });
});

describe('an outage of the storage', () => {
  const { periodSeconds, failureThreshold } = workload('Deployment').spec.template.spec.containers[0].readinessProbe;
  /** The first probe can fail as soon as the outage starts. */
  const toleratedS = (threshold: number) => (threshold - 1) * periodSeconds;
  const advised = (pattern: RegExp) => Number(new Guide('reference/deployments.md').section('Settings by task').quote(pattern));
  const failoverS = advised(/--outage-wait-ms (\d+)m\b/) * 60;

  it('leaves the pods ready while calls wait', () => {
    expect(toleratedS(failureThreshold)).toBeGreaterThan(DEFAULT_OUTAGE_WAIT_MS / 1000);
  });

  it('leaves the pods ready with the settings for a failover', () => {
    expect(toleratedS(advised(/failureThreshold: (\d+)/))).toBeGreaterThan(failoverS);
  });
});
