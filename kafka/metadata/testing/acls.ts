/** Decides a CreateAcls request in one step, without a controller. */
import type { Random } from '../../../base/random.ts'
import type {
  CreateAclsRequest,
  CreateAclsResponse,
} from '../../../base/wire/messages/30-create-acls.ts'
import type { Decision, View } from '../controller/decision.ts'
import { decidePrepared, prepare } from '../security/acls.ts'

export function decideCreateAcls(
  { image }: Pick<View, 'image'>,
  { creations }: CreateAclsRequest,
  random: Random,
): Decision<CreateAclsResponse> {
  return decidePrepared(
    image,
    creations.map((one) => prepare(one, random)),
  )
}
