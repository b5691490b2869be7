// Deliberate bugs in promotions, and in the rights that links copy. Each names the test that must
// fail with it. tested.test.ts checks that.
import { testedIn, type TestedMutant } from './archive.ts'

const promotion = testedIn('services/links/rules/promotion')
const revocation = testedIn('services/links/rules/revocation')
const rights = testedIn('services/links/rules/rights')
const drills = testedIn('services/links/rules/drills')
const offsets = testedIn('services/links/rules/offsets')
const lastCopy = testedIn('services/links/rules/last-copy')
const told = testedIn('services/links/rules/told')
const STEWARD = 'services/links/broker/steward'
const ACLS = 'services/links/core/acls'
const REVOCATIONS = 'services/links/broker/revocations'

/** The mutants by name. */
export const LINK_MUTANTS: Readonly<Record<string, TestedMutant>> = {
  'promotion-skips-stopped-mirror': promotion(
    'A promotion loses nothing if a mirror goes on while',
    `${STEWARD}/steward`,
    'cut && isWhole',
    'cut',
  ),
  'promotion-trusts-old-fence': promotion(
    'A promotion has the records that its source took',
    `${STEWARD}/watcher`,
    'isFinal && isCaughtUp',
    'isFinal',
  ),
  'link-lifts-own-revocation': revocation(
    'Revocations follow with the ACLs',
    REVOCATIONS,
    'serial === serialNow(subject)',
    'true',
  ),
  'link-revokes-namesake': revocation(
    'A revocation spares a namesake',
    REVOCATIONS,
    'own.has(user.principal)',
  ),
  'link-forgets-deleted-password': revocation(
    'A link names the users whom it has locked out',
    REVOCATIONS,
    "action === 'revoke' && hasPassword(security, subject)",
  ),
  'orphan-loses-deny': rights(
    'A mirror that outlives its topic',
    `${STEWARD}/acls`,
    'topicIds.has(role.sourceId)',
    'true',
  ),
  'wildcard-opens-audit-log': rights(
    "A wildcard does not open the target's audit log",
    `${STEWARD}/acls`,
    ' && isHiddenTopic(name)',
    '',
  ),
  'narrowing-drops-subjects': rights(
    "A wildcard does not open the target's audit log",
    ACLS,
    'options.schemas && !isGroup',
  ),
  'prefix-opens-orphan': rights(
    'A right to a topic that was made anew',
    ACLS,
    'opensOrphan?.(acl) === true',
  ),
  'stand-in-opens-orphan': rights(
    'A right to a topic that was made anew',
    ACLS,
    'target.opensOrphan?.(acl) !== true',
    'true',
  ),
  'stand-in-outlasts-wildcard': drills(
    'A wildcard of the first drill is revoked in the second',
    'services/links/core/handover',
    '(heir.wide && handover)',
  ),
  'link-hides-surplus': drills(
    'A link names the copies that a deleted link has left',
    ACLS,
    '!isGiven(acl, name)',
  ),
  'link-outlasts-its-author': revocation(
    'A user who is revoked while her link tries its source',
    'services/links/broker/service',
    'controllerFor(access)',
    'controller',
  ),
  'reversal-outlasts-its-author': revocation(
    'A revoked user reverses no link',
    'services/links/broker/service',
    'catchUpAs(access, this.#deps)',
    'Promise.resolve()',
  ),
  'failover-returns-to-former-drill': offsets(
    'The failover of a deleted link does not return',
    `${STEWARD}/tracker`,
    'id > endedId',
    'true',
  ),
  'failover-hides-late-group': offsets(
    'A failover names the groups that a stopped input',
    `${STEWARD}/cutover`,
    'running.has(one.topic)',
  ),
  'backup-deletes-mirror': lastCopy(
    'A backup of Kafka deletes no mirror',
    `${STEWARD}/topics`,
    'isEmptied || isSetBack',
    'isEmptied',
  ),
  'wildcard-opens-saved-records': drills(
    'A new wildcard does not open saved records',
    `${STEWARD}/acls`,
    'savedGuards(member.image(), added)',
    '[]',
  ),
  'new-steward-forgets-warnings': told(
    'A new steward knows what is missing',
    `${STEWARD}/tracker`,
    'isOwn(page?.linkId)',
  ),
}
