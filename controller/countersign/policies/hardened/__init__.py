"""The additional policies of the hardened profile.

The two files are independent of each other. Start with `destructive_updates.py`, whose admission
policies deny agents the updates that can replace a deletion, such as scaling to zero.

No admission policy can protect admission policies. So `policy_jail.py` builds a FlowSchema and a
priority level that block agents' writes to them. It has a setting of its own, `ClusterConfig.jail`.
"""
