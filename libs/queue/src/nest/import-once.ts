import type { Type } from '@nestjs/common';
import type { ModulesContainer } from '@nestjs/core';

/** Throws if one of these global modules is imported twice, because parts of the application would silently use different queues. */
export function assertImportedOnce(modules: ModulesContainer | undefined, ...classes: readonly Type[]): void {
  const imported = Array.from(ofThisNest(modules).values(), ({ metatype }) => metatype);
  const twice = classes.find((wanted) => imported.indexOf(wanted) !== imported.lastIndexOf(wanted));
  if (twice)
    throw new Error(
      `${twice.name} is imported more than once: it is global, so import it only in the root module. A test that uses OrchdTestingModule should import the modules of your handlers, not the root module`,
    );
}

/** Nest injects the container by its class, so the container is missing if orchd has loaded a second copy of Nest. */
export function ofThisNest(modules: ModulesContainer | undefined): ModulesContainer {
  if (modules) return modules;
  throw new Error('orchd and this application load different copies of Nest. Find them with `npm ls @nestjs/core`, and run `npm dedupe`');
}
