import { Family, type SavedEntry } from './family.js';
import type { JobEntry, ParentLink } from './job-entry.js';
import { isFinal } from './transitions.js';

type Owner = Pick<ParentLink, 'id' | 'createdAt'>;

/**
 * The families of all jobs that have children or saved values. A family can exist before its job does, because compaction reorders the log
 * and an import can deliver a child before its parent.
 */
export class FamilyIndex {
  /** The ids of jobs that may be waiting for children although none is open. */
  readonly parentsToCheck = new Set<string>();
  /** Finished children whose outcome may not be saved yet. */
  readonly finishedChildren = new Set<JobEntry>();
  /** Called for every saved value that is deleted. */
  onDelete: (entry: SavedEntry) => void = () => undefined;
  /** An id has several families only if children of different jobs with that id were imported. */
  readonly #byId = new Map<string, Family[]>();

  find({ id, createdAt }: Owner): Family | undefined {
    return this.#byId.size === 0 ? undefined : this.#byId.get(id)?.find((family) => family.createdAt === createdAt);
  }

  ensure(owner: Owner): Family {
    let family = this.find(owner);
    if (family === undefined) {
      family = new Family(owner.id, owner.createdAt);
      this.#byId.set(owner.id, [family].concat(this.#byId.get(owner.id) ?? []));
    }
    return family;
  }

  all(): Family[] {
    return [...this.#byId.values()].flat();
  }

  /** Makes a job a child of `parent`. It counts as open immediately, so that the parent is not woken while the child is being written. */
  link(child: JobEntry, parent: Owner): void {
    const family = this.ensure(parent);
    child.keys!.parentLink = family;
    family.references++;
    family.setOpen(child, !isFinal(child.state));
  }

  /** Call this when a job was rejected, replaced or deleted. */
  unlink(child: JobEntry): void {
    const family = parentFamilyOf(child);
    if (family === undefined) return;
    this.finishedChildren.delete(child);
    this.#close(family, child);
    family.references--;
    this.#dropIfUnused(family);
  }

  /** Call this when a job was inserted, settled, cancelled or retried. */
  update(entry: JobEntry): void {
    if (entry.waitsFor === 'children') this.parentsToCheck.add(entry.id);
    const family = parentFamilyOf(entry);
    if (family === undefined) return;
    if (!isFinal(entry.state)) return family.setOpen(entry, true);
    this.#close(family, entry);
    this.finishedChildren.add(entry);
  }

  /** Deletes the saved values of a job and detaches its children, so that a later job with the same id inherits nothing (R21). */
  delete(id: string): void {
    const families = this.#byId.size === 0 ? undefined : this.#byId.get(id);
    if (families === undefined) return;
    for (const family of families) {
      family.takeValues().forEach(this.onDelete);
      family.markDeleted();
    }
    this.#byId.delete(id);
  }

  /** Deletes the saved values of a job that was never stored. Its children stay linked, because an import may still deliver the job. */
  dropValues(owner: Owner): void {
    const family = this.find(owner);
    if (family === undefined) return;
    family.takeValues().forEach(this.onDelete);
    this.#dropIfUnused(family);
  }

  #close(family: Family, child: JobEntry): void {
    family.setOpen(child, false);
    if (!family.hasOpenChildren) this.parentsToCheck.add(family.id);
  }

  #dropIfUnused(family: Family): void {
    if (family.references > 0 || family.bytes > 0) return;
    const others = this.#byId.get(family.id)!.filter((other) => other !== family);
    if (others.length === 0) this.#byId.delete(family.id);
    else this.#byId.set(family.id, others);
  }
}

/** Returns the family of a job's parent, unless the job has no parent or the parent was deleted. */
export function parentFamilyOf({ keys }: JobEntry): Family | undefined {
  const link = keys?.parentLink;
  return link instanceof Family && !link.isDeleted ? link : undefined;
}
