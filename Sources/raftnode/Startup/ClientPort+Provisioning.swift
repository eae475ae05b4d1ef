import RaftKV
import RaftProvisioning

extension ClientPort: ProvisioningPortAccess {}
